using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsCore.Crypto;
using BfsDrive.Encryption;
using BfsDrive.Protocol;
using BfsReplica.FileService.Diagnostics;
using BfsReplica.FileService.Storage;
using BfsSim;
using BfsTests.Fuse;
using FileAttributes = BfsDrive.Protocol.FileAttributes;

namespace BfsTests.Encrypted;

/// <summary>
/// Draws administrators' commands beside file operations on two mounts. After each step it checks that no secret has
/// reached the replicas, that the recovery keys read every synced file, that no former holder of a key can read new
/// data, and that the drive is what the commands that succeeded have made it. The commands are the mounts' and the
/// replicas' parts of them, without their command lines.
/// </summary>
internal sealed class AdministrationRun : IDisposable
{
    private const long DriveBytes = 6 << 20;

    /// <summary>Is in every name and text that users put into a directory that they know as encrypted.</summary>
    private const string Secret = "secret";

    private const int FirstLaptop = 3, Laptops = 2;

    private static readonly string[] s_parents = ["/d", "/e"];
    private static readonly string[] s_places = ["/p", "/q", "/d/p", "/e/p"];

    private readonly SimRandom _random;
    private readonly TestDrive _drive = new(DriveBytes);
    private readonly DriveModel _model = new();
    private readonly KeyLedger _ledger = new();
    private readonly Machine[] _machines;
    private readonly Dictionary<int, byte[]> _clients = [];
    private readonly List<byte[]> _everyone = [];
    private readonly List<(uint Id, string Name, DriveModel Model)> _snapshots = [];
    private readonly List<string> _written = [];
    private readonly List<string> _history = [];
    private Backup? _backup;
    private DriveAudit _audit = null!;
    private bool _hasLeaked;
    private int _texts;

    public AdministrationRun(long seed)
    {
        _random = SimRandom.For(seed, 0);
        _machines = [NewMachine(0), NewMachine(1)];
        for (int place = FirstLaptop; place < FirstLaptop + Laptops; place++)
        {
            Admit(place).Dispose();
        }
        Check();
    }

    /// <summary>How often each kind of step has succeeded.</summary>
    public Dictionary<string, int> Successes { get; } = [];

    /// <summary>The steps so far, with their results.</summary>
    public string History => string.Join('\n', _history);

    private DriveClient Administrator => _drive[2];

    public void Dispose()
    {
        _backup?.Files.Dispose();
        _drive.Dispose();
    }

    public void Step()
    {
        Machine machine = _random.Choose(_machines);
        // Most commands name a directory that is encrypted.
        string place = _random.PerMille(300) ? _random.Choose(s_places)
            : _random.Choose([.. _model.Roots.Select(root => root.Path).DefaultIfEmpty(_random.Choose(s_places))]);
        (string kind, Func<Machine, string, Errno> run) = Draw();
        _history.Add($"machine {machine.Place}: {kind} {place}");
        Errno status = run(machine, place);
        Note($"-> {status}");
        Successes[kind] = Successes.GetValueOrDefault(kind) + (status == Errno.Ok ? 1 : 0);
        // The holder of a delegation may still have changes.
        Array.ForEach(_machines, one => one.Mount.Ok(one.Mount.Files.SyncFsAsync()));
        _drive.Idle(_random.Choose(0, 0, 0.1, 1.1));
        Check();
    }

    /// <summary>The checks that take too long for each step.</summary>
    public void End()
    {
        Assert.Empty(ConsistencyCheck.Run(_drive.Service));
        for (long at = 0; at < DriveBytes; at += Volume.BlockBytes)
        {
            Assert.True(_drive.Region.Read(at, Volume.BlockBytes).IndexOf(KeyedMount.Bytes(Secret)) < 0);
        }
    }

    private (string, Func<Machine, string, Errno>) Draw() => _random.Below(_model.Roots.Any() ? 42 : 6) switch
    {
        < 3 => ("enable", Enable),
        < 4 => ("quota", SetQuota),
        < 6 or 41 => ("snapshot", TakeSnapshot),
        < 14 => ("write", Write),
        < 15 => ("read", Read),
        < 19 => ("grant", Grant),
        < 21 => ("revoke", RevokeGrant),
        < 23 => ("revoke-client", RevokeClient),
        < 24 => ("rotate", Rotate),
        < 25 => ("rewrite", Rewrite),
        < 28 => ("move", Move),
        < 29 => ("move-file", MoveFile),
        < 30 => ("trash", (machine, _) => machine.Shell.Trash(AnyFile())),
        < 32 => ("remove", Remove),
        < 36 => ("restore", Restore),
        < 37 => ("accept", Accept),
        < 38 => ("unlock", Unlock),
        < 39 => ("plant", Plant),
        < 40 => ("mount", (machine, _) => Remount([machine], () => { })),
        _ => _random.Choose<(string, Func<Machine, string, Errno>)>(
            ("backup", Back), ("from", Succeed), ("rescue", Rescue)),
    };

    private void Note(string text) => _history[^1] += $" {text}";

    private void Check()
    {
        Assert.False(_hasLeaked, "a mount has sent a secret to the replicas");
        _audit = new DriveAudit(_drive.Service, _ledger.RecoveryKeyOf);
        Assert.Equal(_model.Lines, _audit.Found.Lines);
        _ledger.Check(_audit, _everyone, _clients.Values);
        foreach (string path in _written.Where(_audit.Entries.ContainsKey))
        {
            Array.ForEach(_audit.Entries[path].BlockKeys,
                key => _ledger.AssertFresh(_audit, _model.IdentityAt(path)!, key, path));
        }
        _written.Clear();
    }

    private KeySigner Admit(int place)
    {
        KeySigner key = RecoveryKey.Generate(_random).CreatePair();
        _clients[place] = key.PublicKey;
        _everyone.Add(key.PublicKey);
        _drive.SetClient(place, key.PublicKey);
        _ledger.KeepClients(_clients.Values);
        return key;
    }

    private Machine NewMachine(int place)
    {
        KeySigner key = Admit(place);
        MemoryPinStore pins = new();
        SimRandom entropy = _random.Fork();
        _drive[place].Sending = operation => _hasLeaked |= operation.Span.IndexOf(KeyedMount.Bytes(Secret)) >= 0;
        TimedMount mount = new(_drive, delegates: _random.PerMille(700), adjust: (options, _) =>
            options with { Key = new ClientKey(key.PublicKey, key), Entropy = entropy, Pins = pins });
        Machine machine = new(place, pins);
        Attach(machine, mount);
        return machine;
    }

    private void Attach(Machine machine, TimedMount mount)
    {
        machine.Mount = new KeyedMount(_drive, _clients[machine.Place], mount);
        machine.Shell = new MachineShell(_drive, machine.Mount, _model) { Written = _written.Add };
    }

    /// <param name="meanwhile">May give the machines new keys.</param>
    private Errno Remount(Machine[] machines, Action meanwhile)
    {
        Array.ForEach(machines, machine => machine.Mount.Timed.Unmount());
        meanwhile();
        foreach (Machine machine in machines)
        {
            Attach(machine, machine.Mount.Timed.MountAgain(machine.NextKey));
        }
        return Errno.Ok;
    }

    private void Replace(Machine machine)
    {
        KeySigner key = Admit(machine.Place);
        machine.NextKey = new ClientKey(key.PublicKey, key);
    }

    private string AnyFile() => _random.Choose([.. _model.Files.Select(file => file.Path).DefaultIfEmpty("/missing")]);

    /// <summary>Runs a command on the root of an encrypted directory.</summary>
    private Errno OnRoot(Machine machine, string place, Func<FileHandle, string, Errno> command)
    {
        Outcome<FileAttributes> found = machine.Shell.Stat(place);
        if (found.Failed || !_model.Roots.Any(root => root.Path == place))
        {
            return found.Failed ? found.Error : Errno.ENODATA;
        }
        return command(found.Value.Handle, _model.IdentityAt(place)!);
    }

    private Errno Enable(Machine machine, string drawn)
    {
        string place = _random.Choose(s_places);
        Note($"as {place}");
        var recovery = RecoveryKey.Generate(_random);
        Errno status = machine.Shell.MakeDirectories(place);
        FileHandle directory = machine.Shell.Stat(place).Value.Handle;
        if (status != Errno.Ok || (status = machine.Mount.Enable(directory, recovery)) != Errno.Ok)
        {
            return status;
        }
        string identity = DriveAudit.IdentityOf(machine.Mount.Describe(directory).Value.Mark);
        _model.SetRoot(place, identity);
        _ledger.SetRecoveryKey(identity, recovery);
        _ledger.Grant(identity, machine.Mount.PublicKey);
        // Whoever encrypts a directory gives up those that were at or below its path.
        Array.ForEach([.. machine.Expected.Keys.Where(path => DriveModel.IsWithin(path, place))],
            path => machine.Expected.Remove(path));
        machine.Expected[place] = identity;
        return Errno.Ok;
    }

    /// <summary>A user writes secrets wherever the machine has once seen an encrypted directory.</summary>
    private Errno Write(Machine machine, string place)
    {
        Outcome<FileAttributes> found = machine.Shell.Stat(place);
        if (!machine.Expected.ContainsKey(place) && !found.Failed
            && machine.Mount.Describe(found.Value.Handle).Value is { Mark.IsRoot: true, IsUnlocked: true } seen)
        {
            // The user accepts the new directory in place of those that the machine remembers there.
            foreach (Pin earlier in machine.Pins.Read()
                .Where(pin => pin.IsWithin(place[1..]) && (pin.Path != place[1..] || !pin.Names(seen.Mark))))
            {
                Note($"after accepting /{earlier.Path}");
                machine.Pins.Remove(earlier.Path);
                machine.Expected.Remove($"/{earlier.Path}");
            }
            machine.Expected[place] = DriveAudit.IdentityOf(seen.Mark);
        }
        if (machine.Expected.Count == 0)
        {
            return Errno.ENODATA;
        }
        place = machine.Expected.ContainsKey(place) && _random.PerMille(600) ? place
            : _random.Choose([.. machine.Expected.Keys]);
        string path = $"{place}{_random.Choose("", $"/{Secret}s")}/{Secret}-{_random.Below(4)}";
        Note($"as {path}");
        Errno status = machine.Shell.MakeDirectories(MachineShell.ParentOf(path));
        if (status == Errno.Ok)
        {
            status = machine.Shell.Write(path, $"{Secret} {++_texts}".PadRight(_random.Choose(20, 5000)));
        }
        string? identity = _model.IdentityAt(path);
        Assert.True(status != Errno.Ok || identity == machine.Expected[place], "the file is in another directory");
        // Only a person's acceptance helps if the directory has gone back to a state with fewer keys.
        bool mustWork = identity == machine.Expected[place] && _ledger.IsEntitled(identity, machine.Mount.PublicKey)
            && !machine.MayKnowLostKeys;
        Assert.True(status == Errno.Ok || !mustWork, $"a machine with a grant cannot write: {status}");
        return status;
    }

    private Errno Read(Machine machine, string place)
    {
        string path = AnyFile();
        Outcome<string> text = machine.Shell.Read(path);
        Assert.True(text.Failed || _model.Files.Contains((path, text.Value)), $"{path} has the wrong content");
        return text.Error;
    }

    private Errno Grant(Machine machine, string place) => OnRoot(machine, place, (root, identity) =>
    {
        int client = _random.Choose(1 - machine.Place, 1 - machine.Place, FirstLaptop + _random.Below(Laptops));
        Note($"to {client}");
        Errno status = machine.Mount.Grant(root, _clients[client]);
        if (status == Errno.Ok)
        {
            _ledger.Grant(identity, _clients[client]);
        }
        return status;
    });

    private Errno RevokeGrant(Machine machine, string place) => OnRoot(machine, place, (root, identity) =>
    {
        int[] granted =
            [.. _clients.Keys.Where(one => one != machine.Place && _ledger.IsEntitled(identity, _clients[one]))];
        if (granted.Length == 0)
        {
            return Errno.ENOENT;
        }
        int client = _random.Choose(granted);
        Note($"of {client}");
        Errno status = machine.Mount.Rotate(root, [Keyring.FingerprintOf(_clients[client])]);
        if (status == Errno.Ok)
        {
            _ledger.Revoke(identity, _clients[client]);
            AwaitMounts();
        }
        return status;
    });

    /// <summary>The machine comes back with another key. Whether the command's machine has a mount is drawn.</summary>
    private Errno RevokeClient(Machine machine, string place)
    {
        if (_random.PerMille(300))
        {
            Note("itself");
            Remount([machine], () => Replace(machine));
        }
        else
        {
            int laptop = FirstLaptop + _random.Below(Laptops);
            Note($"laptop {laptop}");
            Admit(laptop).Dispose();
        }
        AwaitMounts();
        return _random.PerMille(700) ? Errno.Ok : _drive.Wait(
            machine.Mount.Files.Keyrings.VisitGrantedAsync(EncryptedDrive.Root, renews: true, call: null));
    }

    private Errno Rotate(Machine machine, string place) => OnRoot(machine, place, (root, identity) =>
    {
        RecoveryKey? recovery = _random.PerMille(500) ? RecoveryKey.Generate(_random) : null;
        Errno status = machine.Mount.Rotate(root, revoked: [], recovery);
        if (status == Errno.Ok)
        {
            Assert.Equal(_audit.Keyrings[identity].Keys.Count + 1, machine.Mount.KeyringOf(root).Layout.Keys);
            _ledger.SetRecoveryKey(identity, recovery ?? _ledger.RecoveryKeyOf(identity));
            AwaitMounts();
        }
        return status;
    });

    /// <summary>As the commands that start a key do.</summary>
    private void AwaitMounts() => _drive.Idle(KeyTable.TtlMicros / 1e6);

    private Errno Rewrite(Machine machine, string place) => OnRoot(machine, place, (root, identity) =>
    {
        Errno status = machine.Shell.Rewrite(root);
        if (status == Errno.Ok)
        {
            machine.Mount.Ok(machine.Mount.Files.SyncFsAsync());
            Check();
            foreach ((string path, DriveAudit.Entry entry) in _audit.Entries
                .Where(entry => entry.Key != place && DriveModel.IsWithin(entry.Key, place)))
            {
                Assert.All(entry.BlockKeys.Append(entry.NameKey!),
                    key => _ledger.AssertFresh(_audit, identity, key, path));
            }
        }
        return status;
    });

    private Errno Unlock(Machine machine, string place) => OnRoot(machine, place, (root, identity) =>
    {
        Outcome<Errno> grant = _drive.Wait(machine.Mount.Files.Keyrings.UnlockAsync(EncryptedDrive.Root, root,
            _ledger.RecoveryKeyOf(identity), call: null));
        if (!grant.Failed && grant.Value == Errno.Ok)
        {
            _ledger.Grant(identity, machine.Mount.PublicKey);
        }
        return grant.Failed ? grant.Error : grant.Value;
    });

    private Errno Accept(Machine machine, string place)
    {
        place = _random.Choose([.. machine.Pins.Read().Select(pin => $"/{pin.Path}").DefaultIfEmpty(place)]);
        Note($"as {place}");
        if (machine.Pins.Find(place[1..]) is { } pin && _model.Roots.Any(root => root.Path == place)
            && pin.IsContinuedBy(_audit.Keyrings[_model.IdentityAt(place)!].Keyring.Layout))
        {
            // The command refuses a directory that is in its place.
            return Errno.EEXIST;
        }
        machine.Pins.Remove(place[1..]);
        machine.Expected.Remove(place);
        return Errno.Ok;
    }

    /// <summary>A root client without the key sends a keyring of its own that continues the present one.</summary>
    private Errno Plant(Machine machine, string place) => OnRoot(machine, place, (root, identity) =>
    {
        DirectoryKey[] own = [.. Enumerable.Range(1, _audit.Keyrings[identity].Keys.Count + 1)
            .Select(number => DirectoryKey.Generate(number, _random))];
        Keyring planted = _audit.Keyrings[identity].Keyring.WithKey(new KeyChain(own[..^1]), own[^1], []);
        EncryptionMark mark = _drive.Service.Volume.PeekInode(root.Inode).Encryption;
        return Administer(Ops.On(FileOp.SetKeyring, root, planted.ToArguments(root, mark, own[^1]))).Status;
    });

    private Errno SetQuota(Machine machine, string place)
    {
        string parent = _random.Choose(s_parents);
        Note($"as {parent}");
        Errno status = machine.Shell.MakeDirectories(parent);
        status = status != Errno.Ok ? status : _drive.Wait(machine.Mount.Files.SetQuotaAsync(KeyedMount.Root,
            machine.Shell.Stat(parent).Value.Handle, QuotaKind.Directory, 0, 1 << 30, 0));
        DoChores();
        return status;
    }

    private Errno Move(Machine machine, string place)
    {
        (string from, string to) = _random.PerMille(250)
            ? _random.Choose(("/d", "/e"), ("/e", "/d"), ("/d", "/e/p"), ("/e", "/d/p"))
            : (place, _random.Choose(s_places));
        Note($"as {from} {to}");
        // Below an encrypted directory, a name such as "p" would be no place any more.
        if (!machine.Shell.Stat(to).Failed || _model.IdentityAt(to) is not null || DriveModel.IsWithin(to, from))
        {
            return Errno.EEXIST;
        }
        Errno status = machine.Shell.MakeDirectories(MachineShell.ParentOf(to));
        return status != Errno.Ok ? status : machine.Shell.Move(from, to);
    }

    /// <summary>The new name is no secret, because the kernel looks it up before it asks for the move.</summary>
    private Errno MoveFile(Machine machine, string place)
    {
        (string from, string to) = (AnyFile(), $"{_random.Choose(place, "")}/moved-{++_texts}");
        Note($"as {from} {to}");
        return machine.Shell.Move(from, to);
    }

    /// <summary>Sometimes a plain directory follows.</summary>
    private Errno Remove(Machine machine, string place)
    {
        string path = _random.Choose(place, place, AnyFile());
        Note($"as {path}");
        Dictionary<FileHandle, string> paths = _audit.Entries.ToDictionary(one => one.Value.Handle, one => one.Key);
        Errno status = machine.Shell.Remove(path, handle => paths[handle]);
        bool makesAgain = status == Errno.Ok && path == place && _random.PerMille(400);
        return makesAgain ? machine.Shell.MakeDirectories(path) : status;
    }

    private Errno TakeSnapshot(Machine machine, string place)
    {
        string name = $"s{++_texts}";
        Note($"as {name}");
        _snapshots.Add((_drive.TakeSnapshot(name, client: 2), name, _model.Copy()));
        return Errno.Ok;
    }

    private Errno Restore(Machine machine, string place)
    {
        if (_snapshots.Count == 0)
        {
            return Errno.ENOENT;
        }
        (uint id, string name, DriveModel then) = _random.Choose([.. _snapshots]);
        string path = _random.Choose(["", _random.Choose(s_parents), place, .. then.Roots.Select(root => root.Path)]);
        RestoreOptions options = _random.PerMille(300) ? RestoreOptions.Force | RestoreOptions.MayRemovePath : 0;
        Note($"as {name} '{path}' {options}");
        (Errno status, _) = Administer(Ops.Of(FileOp.RestoreSnapshot,
            [.. BitConverter.GetBytes(id), .. Ops.Name(path.TrimStart('/')), (byte)options]));
        if (status != Errno.Ok)
        {
            return status;
        }
        DoChores();
        RestoreStatus restore = SnapshotList.Read(new WireReader(Administer(Ops.Of(FileOp.GetSnapshots, [0, 0])).Body))
            .Restore;
        if (restore.Error == Errno.Ok)
        {
            (string, string)[] before = [.. _model.Roots];
            _snapshots.Add((restore.Undo, $"undo-{restore.Undo}", _model.Copy()));
            _model.Restore(path, then);
            Assert.True(options != 0 || !before.Except(_model.Roots).Any(), "an encrypted directory has left its path");
        }
        return restore.Error;
    }

    private (Errno Status, byte[] Body) Administer(byte[] operation)
    {
        byte[] result = Administrator.Execute(operation);
        while (Ops.StatusOf(result) == Errno.EDELEGATED)
        {
            Administrator.Execute(Ops.Of(FileOp.Recall, []));
            _drive.Idle(0.05);
            result = Administrator.Execute(operation);
        }
        return (Ops.StatusOf(result), result[sizeof(int)..]);
    }

    /// <summary>They may wait for a mount to return its delegation.</summary>
    private void DoChores()
    {
        while (_drive.Service.HasChores)
        {
            _drive.Execute(from: null, [], readOnly: false);
            _drive.Idle(0.01);
        }
    }

    private Errno Back(Machine machine, string place)
    {
        _backup?.Files.Dispose();
        _backup = new Backup(new SavedDrive(_drive), _model.Copy(), _ledger.Save(), [.. _snapshots]);
        return Errno.Ok;
    }

    /// <summary>"--from", on the present state or on the backup, with or without the clients.</summary>
    private Errno Succeed(Machine machine, string place) => Remount(_machines, () =>
    {
        if (_backup is null || _random.PerMille(500))
        {
            Back(machine, place);
        }
        else
        {
            Note("the backup");
            Array.ForEach(_machines, one => one.MayKnowLostKeys = true);
        }
        _backup!.Files.FoundOn(_drive);
        _model.Restore("", _backup.Model);
        _ledger.ReturnTo(_backup.Ledger);
        _ledger.KeepClients(_clients.Values);
        _snapshots.Clear();
        _snapshots.AddRange(_backup.Snapshots);
        if (_random.PerMille(300))
        {
            Note("without clients");
            Array.ForEach(_machines, Replace);
        }
    });

    private Errno Rescue(Machine machine, string place)
    {
        (_, string? name, DriveModel wanted) =
            _random.Choose([(0, null, _model), .. _snapshots.Where(snapshot => snapshot.Name[0] == 's')]);
        Note($"as {name}");
        using SavedDrive saved = new(_drive);
        Rescued rescued = new([saved.Replica], snapshot: name,
            keys: [.. wanted.Roots.Select(root => _ledger.RecoveryKeyOf(root.Identity))]);
        Assert.All(wanted.Files, file => Assert.Equal(file.Text, rescued.Text(file.Path[1..])));
        return Errno.Ok;
    }

    private sealed record Backup(SavedDrive Files, DriveModel Model, KeyLedger.Moment Ledger,
        (uint, string, DriveModel)[] Snapshots);

    private sealed class Machine(int place, MemoryPinStore pins)
    {
        public int Place => place;

        public MemoryPinStore Pins => pins;

        public KeyedMount Mount { get; set; } = null!;

        public MachineShell Shell { get; set; } = null!;

        /// <summary>That of its next mount; null while it has its first.</summary>
        public ClientKey? NextKey { get; set; }

        /// <summary>The identity that its user has seen at each path.</summary>
        public SortedDictionary<string, string> Expected { get; } = new(StringComparer.Ordinal);

        public bool MayKnowLostKeys { get; set; }
    }
}
