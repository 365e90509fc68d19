using System.Text;
using BfsClient.Mount.Async;
using BfsClient.Mount.Rpc;
using BfsDrive.Encryption;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>
/// Remembers the path, identity and keys of each encrypted directory that this machine has unlocked, as ssh remembers
/// hosts (docs/internals/encryption.md, "Pins"). Whatever has taken a root's place is an <em>impostor</em>, and calls
/// on its content fail with ENOKEY.
/// </summary>
/// <remarks>
/// Invariant: every name that a front end learns passes <see cref="Notice"/>, and the front end gets it only after
/// <see cref="SettleAsync"/>. So an impostor is known before a program can reach it.
/// </remarks>
/// <param name="confinement">The path of the directory that the client is confined to; empty if it is not.</param>
internal sealed class PinnedRoots(IPinStore store, string confinement, DirectoryReader directories, RootPaths roots,
    FrontEndEvents events, Action<string> warn)
{
    private readonly string _top = Pin.PathOf(Encoding.UTF8.GetBytes(confinement));
    private readonly PinnedPaths _paths = new();
    private readonly Dictionary<FileHandle, (EncryptionMark Mark, Keyring Keyring)> _unlocked = [];

    // The roots that are at the path of a pin, and those whose path has been searched for since the last move.
    private readonly Dictionary<FileHandle, Pin> _located = [];
    private readonly HashSet<FileHandle> _searched = [];
    private readonly HashSet<FileHandle> _impostors = [];

    // The last name of each pin's path.
    private readonly Dictionary<PinnedName, Pin> _ends = [];

    // What has been warned of: an impostor and its path, or the default handle and a vacant path.
    private readonly HashSet<(FileHandle File, string Path)> _reported = [];

    // The pins that could not be written to the store.
    private readonly List<Pin> _unstored = [];
    private List<Pin> _pins = store.Read();
    private Latch? _settling;

    /// <summary>False if <see cref="SettleAsync"/> has work to do.</summary>
    public bool IsSettled { get; private set; }

    public bool HasAny => _pins.Count > 0;

    /// <summary>Whether <see cref="CheckAsync"/> would succeed at once.</summary>
    public bool Trusts(FileHandle file) => IsSettled && !_impostors.Contains(file);

    /// <summary>Whether a root is at the path of its pin.</summary>
    public bool HasPinned(FileHandle root) => _located.ContainsKey(root);

    /// <summary>
    /// Whether programs may reach an encrypted directory from this subdirectory of the client's root.
    /// </summary>
    public bool HasRootWithin(string subdirectory)
    {
        string path = $"{_top}/{Pin.PathOf(Encoding.UTF8.GetBytes(subdirectory))}";
        return _located.Values.Any(pin => pin.IsWithin(path)) || _unlocked.Keys.Except(_located.Keys).Any();
    }

    /// <summary>Records the drive's root, or the directory that the client is confined to.</summary>
    public void NoticeTop(FileHandle top, in EncryptionMark mark)
    {
        _paths.Top = new Occupant(top, ModeBits.Directory, mark);
        Follow();
    }

    /// <param name="stored">The result of a call that has found or made the name, or has failed.</param>
    public void Notice(FileHandle directory, ReadOnlySpan<byte> name, in Outcome<FileAttributes> stored)
    {
        if (HasAny && stored.Error is Errno.Ok or Errno.ENOENT
            && _paths.Notice(directory, name, stored.Failed ? default : Occupant.Of(stored.Value)))
        {
            _searched.Clear();
            Follow();
        }
    }

    /// <summary>A rename may have changed this name.</summary>
    public void Doubt(FileHandle directory, ReadOnlySpan<byte> name)
    {
        if (_paths.Doubt(directory, name))
        {
            _searched.Clear();
            IsSettled = false;
        }
    }

    /// <returns>ENOKEY for an impostor.</returns>
    public ValueTask<Errno> CheckAsync(in Credentials cred, FileHandle file) =>
        Trusts(file) ? new(Errno.Ok) : CheckAgainAsync(cred, file);

    /// <summary>
    /// Checks the name of a new regular file. "cp FILE DIR" creates one named DIR if that directory has vanished.
    /// </summary>
    /// <returns>ENOKEY if it would take the place of a root.</returns>
    public ValueTask<Errno> CheckNewFileAsync(in Credentials cred, FileHandle directory, ReadOnlySpan<byte> name) =>
        _paths.Watched(directory, name) is { } place && _ends.ContainsKey(place) ? CheckEndAsync(cred, place)
            : new(Errno.Ok);

    /// <summary>The mount has got the keys of a live root. Pins it, unless it is an impostor.</summary>
    public ValueTask<Errno> NoteUnlockedAsync(in Credentials cred, FileHandle root, in EncryptionMark mark,
        Keyring keyring)
    {
        _unlocked[root] = (mark, keyring);
        _searched.Remove(root);
        if (root == _paths.Top.Handle)
        {
            _paths.Top = _paths.Top with { Mark = mark };
        }
        // It may have been plain when the mount last saw it.
        _paths.DoubtNameOf(root);
        IsSettled = false;
        return SettleAsync(cred);
    }

    /// <summary>
    /// The user has encrypted a directory through this mount. Removes the pins at and below its path.
    /// </summary>
    public async ValueTask ReplaceAsync(Credentials cred, FileHandle root)
    {
        if (await FindPathAsync(cred, root) is { Failed: false } path)
        {
            _pins.RemoveAll(pin => pin.IsWithin(path.Value));
            _unstored.RemoveAll(pin => pin.IsWithin(path.Value));
            UseStore(() => store.Read().FindAll(pin => pin.IsWithin(path.Value))
                .ForEach(pin => store.Remove(pin.Path)));
        }
    }

    /// <summary>Looks up the names that are in doubt, and pins the roots that are new or were moved.</summary>
    public async ValueTask<Errno> SettleAsync(Credentials cred)
    {
        while (_settling is { } running)
        {
            await running.WaitAsync();
        }
        Latch settling = _settling = new Latch();
        try
        {
            Errno status = Errno.Ok;
            while (!IsSettled && status == Errno.Ok)
            {
                status = await StepAsync(cred);
            }
            return status;
        }
        finally
        {
            _settling = null;
            settling.Set();
        }
    }

    /// <summary>Checks a known impostor again, since it may have been moved away or accepted.</summary>
    private async ValueTask<Errno> CheckAgainAsync(Credentials cred, FileHandle file)
    {
        Errno status = await SettleAsync(cred);
        if (status != Errno.Ok || !_impostors.Contains(file))
        {
            return status;
        }
        status = await ReloadAsync(cred);
        if (status != Errno.Ok || Follow().Contains(file))
        {
            return status != Errno.Ok ? status : Errno.ENOKEY;
        }
        _impostors.Remove(file);
        _reported.RemoveWhere(report => report.File == file);
        return await SettleAsync(cred);
    }

    private async ValueTask<Errno> CheckEndAsync(Credentials cred, PinnedName place)
    {
        Errno status = await ReloadAsync(cred);
        if (status != Errno.Ok || !_ends.TryGetValue(place, out Pin? pin) || _located.ContainsValue(pin))
        {
            return status;
        }
        Report(default, pin);
        return Errno.ENOKEY;
    }

    /// <summary>Reads the pins again, and all names on their paths.</summary>
    private ValueTask<Errno> ReloadAsync(Credentials cred)
    {
        UseStore(() => _pins = [.. _unstored.UnionBy(store.Read(), pin => pin.Path)]);
        _paths.DoubtAll();
        _searched.Clear();
        Follow();
        return SettleAsync(cred);
    }

    private async ValueTask<Errno> StepAsync(Credentials cred)
    {
        Follow();
        if (_paths.Doubted is [_, ..] doubted)
        {
            return await LookUpAsync(cred, doubted);
        }
        if (_unlocked.Keys.FirstOrDefault(_searched.Add) is var root && root != default)
        {
            await PinAsync(cred, root);
        }
        else
        {
            IsSettled = true;
        }
        return Errno.Ok;
    }

    private async ValueTask<Errno> LookUpAsync(Credentials cred, PinnedName[] places)
    {
        foreach (PinnedName place in places)
        {
            Outcome<FileAttributes> found =
                await directories.LookUpAsync(cred, place.Directory, Encoding.Latin1.GetBytes(place.Name), call: null);
            if (found.Error == Errno.EIO)
            {
                return found.Error;
            }
            // If the caller may not search the directory, keep what was known. A user who may will look the name up
            // before reaching anything below it.
            _paths.Settle(place, found.Error switch
            {
                Errno.Ok => Occupant.Of(found.Value),
                Errno.ENOENT or Errno.ESTALE => default(Occupant),
                _ => null,
            });
        }
        return Errno.Ok;
    }

    /// <summary>Finds what is at each pinned path. An impostor stays one until a call checks it again.</summary>
    /// <returns>The impostors that are there now.</returns>
    private HashSet<FileHandle> Follow()
    {
        IsSettled = false;
        _located.Clear();
        _ends.Clear();
        HashSet<FileHandle> found = [];
        foreach (Pin pin in _pins)
        {
            if (pin.NamesBelow(_top) is not { } names)
            {
                continue;
            }
            Occupant at = _paths.Follow(names, out bool isAtEnd, out PinnedName place);
            if (isAtEnd)
            {
                _ends[place] = pin;
            }
            if (isAtEnd && pin.Names(at.Mark)
                && (!_unlocked.TryGetValue(at.Handle, out var known) || pin.IsContinuedBy(known.Keyring.Layout)))
            {
                _located[at.Handle] = pin;
                _reported.Remove((default, pin.Path));
            }
            else if (at.Type is ModeBits.Directory or ModeBits.Symlink || (isAtEnd && at.Type == ModeBits.Regular))
            {
                found.Add(at.Handle);
                NoteImpostor(at.Handle, pin);
            }
        }
        return found;
    }

    private void NoteImpostor(FileHandle file, Pin pin)
    {
        if (_impostors.Add(file))
        {
            events.Impostors.Post(file);
        }
        Report(file, pin);
    }

    private void Report(FileHandle file, Pin pin)
    {
        if (_reported.Add((file, pin.Path)))
        {
            warn($"the encrypted directory {pin.PathText} was removed, moved or replaced, or has lost a key. This "
                + "machine refuses what is there now (\"Required key not available\"). If the change is intended, "
                + $"run: bfs encryption accept {pin.PathText}");
        }
    }

    private async ValueTask PinAsync(Credentials cred, FileHandle root)
    {
        Pin? pinned = _located.GetValueOrDefault(root);
        // A person may have accepted the root's absence before it came back. Then it is pinned anew.
        UseStore(() => pinned = pinned is null || _unstored.Contains(pinned) ? pinned : store.Find(pinned.Path));
        Outcome<string> path = pinned is not null ? pinned.Path : await FindPathAsync(cred, root);
        if (path.Error == Errno.ESTALE)
        {
            _unlocked.Remove(root);
            return;
        }
        if (path.Failed)
        {
            warn($"the path of the encrypted directory with inode number {root.Inode} was not found ({path.Error}), "
                + "so this machine would not notice its replacement");
            return;
        }
        (EncryptionMark mark, Keyring keyring) = _unlocked[root];
        var pin = Pin.Of(path.Value, mark, keyring.Layout);
        if (pin == pinned)
        {
            return;
        }
        bool isStored = UseStore(() =>
        {
            // Another mount of this machine may have pinned the path.
            if (store.Find(pin.Path) is { } earlier && !(earlier.Names(mark) && earlier.IsContinuedBy(keyring.Layout)))
            {
                pin = earlier;
                return;
            }
            store.Write(pin);
        });
        _pins.RemoveAll(other => other.Path == pin.Path);
        _pins.Add(pin);
        _unstored.RemoveAll(other => other.Path == pin.Path);
        if (!isStored)
        {
            _unstored.Add(pin);
        }
        _paths.DoubtPath(pin.NamesBelow(_top)!);
    }

    /// <returns>From the drive's root; ESTALE if the directory was removed.</returns>
    private async ValueTask<Outcome<string>> FindPathAsync(Credentials cred, FileHandle root)
    {
        Outcome<byte[][]> names = await roots.FindAsync(cred, _paths.Top.Handle, root);
        return names.Failed ? names.Error
            : string.Join('/', names.Value.Select(name => Pin.PathOf(name)).Prepend(_top)).TrimStart('/');
    }

    private bool UseStore(Action use)
    {
        try
        {
            use();
            return true;
        }
        catch (IOException e)
        {
            warn($"this machine cannot remember which directories are encrypted: {e.Message}");
            return false;
        }
    }
}
