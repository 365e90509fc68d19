using BfsClient.Mount.Vfs;
using BfsCore.FileProtocol;

namespace BfsClient.Mount.Windows;

/// <summary>
/// Case-insensitive lookup: for Windows "README" and "readme" are one name, on the drive they are two. A directory's
/// listing is cached until another client changes the directory. This mount's own changes update the cache, so that
/// creating many files does not list the directory each time.
/// </summary>
internal sealed class FoldedNames(FileOperations files, Caller caller, Func<long> nowMicros)
{
    private const int MaxDirectories = 64;

    /// <summary>
    /// How long local updates keep a listing valid: other clients' changes in between would go unnoticed.
    /// </summary>
    private const long FollowMicros = 1_000_000;

    /// <summary>A slow listing stays valid for this multiple of the time that it took.</summary>
    private const long FollowPerListing = 20;

    private readonly Dictionary<FileHandle, Listed> _listed = [];

    /// <summary>
    /// The name's spelling on the drive, the first in sort order if several match; null if none does.
    /// </summary>
    public async ValueTask<Outcome<string?>> FindAsync(FileHandle directory, string name)
    {
        if (!WindowsName.HasCase(name))
        {
            return new Outcome<string?>(Errno.Ok, null);
        }
        Outcome<FileAttributes> now = await files.GetAttrAsync(caller, directory);
        if (now.Failed)
        {
            return now.Error;
        }
        if (!_listed.TryGetValue(directory, out Listed? listed) || !listed.Counts(now.Value.CtimeNanos, nowMicros()))
        {
            listed = new Listed(now.Value.CtimeNanos);
            long begun = nowMicros();
            Errno error = await DirectoryListing.ReadAsync(files, caller, directory, listed.Add);
            if (error != Errno.Ok)
            {
                return error;
            }
            listed.FollowUntil = nowMicros() + Math.Max(FollowMicros, (nowMicros() - begun) * FollowPerListing);
            if (_listed.Count >= MaxDirectories)
            {
                _listed.Clear();
            }
            _listed[directory] = listed;
        }
        return new Outcome<string?>(Errno.Ok, listed.Names.GetValueOrDefault(WindowsName.Fold(name)));
    }

    /// <summary>This mount has created the name.</summary>
    public void Added(FileHandle directory, string name) =>
        _listed.GetValueOrDefault(directory)?.Follow(name, isThere: true);

    /// <summary>This mount has removed the name.</summary>
    public void Removed(FileHandle directory, string name) =>
        _listed.GetValueOrDefault(directory)?.Follow(name, isThere: false);

    private sealed class Listed(long ctimeNanos)
    {
        private readonly HashSet<string> _severalSpellings = [];
        private bool _followed;
        private bool _outdated;

        public Dictionary<string, string> Names { get; } = new(StringComparer.Ordinal);

        public long FollowUntil { get; set; }

        /// <remarks>If the directory still matches its listing, the local updates were lost in a power
        /// failure.</remarks>
        public bool Counts(long ctime, long now) =>
            !_outdated && (_followed ? ctime != ctimeNanos && now < FollowUntil : ctime == ctimeNanos);

        public void Add(string name, in FileAttributes attributes, bool settled)
        {
            string folded = WindowsName.Fold(name);
            if (Names.TryAdd(folded, name))
            {
                return;
            }
            _severalSpellings.Add(folded);
            if (string.CompareOrdinal(name, Names[folded]) < 0)
            {
                Names[folded] = name;
            }
        }

        public void Follow(string name, bool isThere)
        {
            _followed = true;
            string folded = WindowsName.Fold(name);
            if (isThere)
            {
                Names.TryAdd(folded, name);
                return;
            }
            // Another spelling of the name becomes visible.
            _outdated |= _severalSpellings.Contains(folded);
            Names.Remove(folded);
        }
    }
}
