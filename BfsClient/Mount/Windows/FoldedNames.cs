using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Windows;

/// <summary>
/// Case-insensitive lookup: for Windows "README" and "readme" are one name, on the drive they are two. A directory's
/// listing is cached until another client changes the directory. This mount's own changes update the cache, so that
/// creating many files does not list the directory each time.
/// </summary>
/// <param name="maxNames">
/// Of all directories, at some 90 bytes each. A directory with more is not cached, but read for each search.
/// </param>
internal sealed class FoldedNames(FileOperations files, Caller caller, Func<long> nowMicros, int maxNames = 1 << 21)
{
    private const int MaxDirectories = 64;

    /// <summary>
    /// How long a listing stays valid once this mount has updated it. Other clients' changes go unnoticed meanwhile.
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
        if (_listed.TryGetValue(directory, out Listed? cached) && cached.Counts(now.Value.CtimeNanos, nowMicros()))
        {
            return new Outcome<string?>(Errno.Ok, cached.Find(name));
        }
        _listed.Remove(directory);
        bool fits = now.Value.Names <= maxNames;
        Listed listed = new(now.Value.CtimeNanos, only: fits ? null : name);
        long begun = nowMicros();
        Errno error = await DirectoryListing.ReadAsync(files, caller, directory, listed.Add);
        if (error != Errno.Ok)
        {
            return error;
        }
        if (fits)
        {
            listed.FollowUntil = nowMicros() + Math.Max(FollowMicros, (nowMicros() - begun) * FollowPerListing);
            Store(directory, listed);
        }
        return new Outcome<string?>(Errno.Ok, listed.Find(name));
    }

    /// <summary>This mount has created the name.</summary>
    public void Added(FileHandle directory, string name)
    {
        if (_listed.TryGetValue(directory, out Listed? listed))
        {
            listed.Follow(name, isThere: true);
            Trim();
        }
    }

    /// <summary>This mount has removed the name.</summary>
    public void Removed(FileHandle directory, string name) =>
        _listed.GetValueOrDefault(directory)?.Follow(name, isThere: false);

    private void Store(FileHandle directory, Listed listed)
    {
        if (_listed.Count >= MaxDirectories)
        {
            EvictOne();
        }
        _listed[directory] = listed;
        Trim();
    }

    private void Trim()
    {
        while (_listed.Sum(pair => pair.Value.Count) > maxNames)
        {
            EvictOne();
        }
    }

    /// <summary>Evicts the oldest listing. One that took long to read counts as younger.</summary>
    private void EvictOne() => _listed.Remove(_listed.MinBy(pair => pair.Value.FollowUntil).Key);

    /// <param name="only">The one name whose spellings are kept; null: all.</param>
    private sealed class Listed(long ctimeNanos, string? only)
    {
        private static readonly EqualityComparer<string> s_folded = EqualityComparer<string>.Create(
            (one, other) => WindowsName.Fold(one!) == WindowsName.Fold(other!),
            name => WindowsName.Fold(name).GetHashCode(StringComparison.Ordinal));

        // Of each name, the first spelling in sort order.
        private readonly HashSet<string> _names = new(s_folded);
        private readonly HashSet<string> _severalSpellings = new(s_folded);
        private bool _followed;
        private bool _outdated;

        public int Count => _names.Count;

        public long FollowUntil { get; set; }

        /// <remarks>
        /// If the directory has its old change time despite local updates, a power failure has undone them.
        /// </remarks>
        public bool Counts(long ctime, long now) =>
            !_outdated && (_followed ? ctime != ctimeNanos && now < FollowUntil : ctime == ctimeNanos);

        public string? Find(string name) => _names.TryGetValue(name, out string? spelled) ? spelled : null;

        public void Add(string name, in FileAttributes attributes, bool settled)
        {
            if ((only is not null && !s_folded.Equals(name, only)) || _names.Add(name))
            {
                return;
            }
            _severalSpellings.Add(name);
            if (string.CompareOrdinal(name, Find(name)) < 0)
            {
                _names.Remove(name);
                _names.Add(name);
            }
        }

        public void Follow(string name, bool isThere)
        {
            _followed = true;
            if (isThere)
            {
                _names.Add(name);
                return;
            }
            // Another spelling of the name becomes visible.
            _outdated |= _severalSpellings.Contains(name);
            _names.Remove(name);
        }
    }
}
