using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Fuse;

/// <summary>
/// Recognizes system calls that the kernel retries after ESTALE, which it does only once. FUSE requests mark neither a
/// retry nor the end of a call. So the retry is taken to be the thread's next chain of lookups. Each lookup of a chain
/// is in the directory that the previous one found, or in an ancestor, since the kernel follows ".." without a lookup.
/// </summary>
/// <param name="unpin">Takes each pinned file when its call's entry ends.</param>
internal sealed class StaleRetries(Action<OpenInode> unpin)
{
    /// <summary>A thread's entry expires this many seconds after the last lookup of its retry.</summary>
    private const int TtlTicks = 3;

    /// <summary>
    /// Extra seconds for an open or a link, which may wait in the kernel for a lock that other threads hold.
    /// </summary>
    private const int MaxBusyTicks = 20;

    /// <summary>The most lookups that are remembered for a call; of a longer path, the last ones.</summary>
    private const int MaxFound = 64;

    /// <summary>
    /// More lookups of one name in a row than this are taken for a program that polls it. One call makes 41 for a
    /// symbolic link to itself, before the kernel gives ELOOP.
    /// </summary>
    private const int MaxSameLookups = 48;

    /// <summary>All threads outside the relay's PID namespace: their chains cannot be told apart.</summary>
    private const uint UnknownThread = 0;

    private readonly Dictionary<uint, Call> _calls = [];

    public bool IsEmpty => _calls.Count == 0;

    /// <summary>A request of the thread about this node ends with ESTALE.</summary>
    public void Fails(uint thread, ulong node, FuseOpcode request)
    {
        if (thread != UnknownThread || !_calls.TryGetValue(thread, out Call? call))
        {
            Forget(thread);
            _calls[thread] = call = new Call();
        }
        (call.Node, call.Request, call.Age, call.BusyTicks) = (node, request, 0, 0);
    }

    /// <summary>The thread has the node from a lookup, or has just failed to link it.</summary>
    public void NoteChecked(uint thread, ulong node)
    {
        if (_calls.Count > 0 && _calls.TryGetValue(thread, out Call? call) && call.Checked.Count < MaxFound)
        {
            call.Checked.Add(node);
        }
    }

    /// <summary>
    /// Whether a link may be a retry. Its two paths form two chains of lookups, so only the source is examined. If the
    /// thread has not looked that up since its ESTALE, it came from the kernel's cache, which a retry does not use.
    /// </summary>
    public bool MayRetryLink(uint thread, ulong source) =>
        _calls.TryGetValue(thread, out Call? call) && (call.Checked.Contains(source) || call.Checked.Count == MaxFound);

    /// <returns>Whether the lookup belongs to a retry.</returns>
    public bool LooksUp(uint thread, ulong parent, ReadOnlySpan<byte> name)
    {
        if (RetryOf(thread) is not { } call)
        {
            return false;
        }
        // The kernel repeats a lookup whenever it has another file under that name, which other threads can cause.
        (ulong, ulong) lookup = (parent, NameHash.KeyOf(name));
        (call.Lookup, call.SameLookups) = (lookup, lookup == call.Lookup ? call.SameLookups + 1 : 0);
        call.IsOver = thread != UnknownThread
            && (call.SameLookups > 0 ? call.SameLookups > MaxSameLookups : !call.MayContinueIn(parent));
        if (call.Searched.Count < MaxFound)
        {
            call.Searched.Add(parent);
        }
        (call.Node, call.Directory, call.ContinuesAnywhere) = (parent, 0, false);
        call.IsMissing = !call.IsOver;
        return !call.IsOver;
    }

    /// <param name="target">Of a symbolic link.</param>
    /// <param name="pinned">Of a regular file.</param>
    public void Finds(uint thread, in FileAttributes file, byte[]? target, OpenInode? pinned)
    {
        if (RetryOf(thread) is not { } call)
        {
            Unpin(pinned);
            return;
        }
        if (call.Found.Count == MaxFound)
        {
            Unpin(call.Found[0].Pinned);
            call.Found.RemoveAt(0);
        }
        call.Found.Add((file, target, pinned));
        call.IsMissing = false;
        call.Directory = (file.Mode & ModeBits.TypeMask) == ModeBits.Directory ? file.Handle.Packed : 0;
        if (thread != UnknownThread)
        {
            call.Age = 0;
        }
    }

    /// <summary>The thread reads a symbolic link.</summary>
    /// <returns>The target, if a retry has found the link.</returns>
    public byte[]? Follows(uint thread, ulong link)
    {
        if (RetryOf(thread) is not { } call || call.IndexOf(link) is not (>= 0 and int at))
        {
            return null;
        }
        call.ContinuesAnywhere = true;
        byte[]? target = call.Found[at].Target;
        if (thread != UnknownThread)
        {
            // A retry looks a link up each time that it follows it. Reading it again is the thread's next call.
            call.Found.RemoveAll(found => found.File.Handle.Packed == link);
        }
        return target;
    }

    /// <summary>The node's attributes when the thread's retry looked it up; null if it did not.</summary>
    public FileAttributes? Found(uint thread, ulong node) =>
        RetryOf(thread) is { } call && call.IndexOf(node) is >= 0 and int at ? call.Found[at].File : null;

    public bool HasFound(uint thread, ulong node) => RetryOf(thread)?.IndexOf(node) >= 0;

    /// <summary>Whether a retry has found the node, or starts from it: no cached dentry has led there.</summary>
    public bool Reached(uint thread, ulong node) => RetryOf(thread) is { } call
        && (call.Node == node || call.IndexOf(node) >= 0 || (call.Directory != 0 && call.Searched.Contains(node)));

    /// <summary>The thread's call has its result.</summary>
    public void End(uint thread)
    {
        if (thread != UnknownThread)
        {
            Forget(thread);
        }
    }

    /// <summary>A second has passed.</summary>
    /// <param name="isBusy">A request is in progress, whose thread may have the lock of a directory.</param>
    public void Tick(bool isBusy)
    {
        foreach ((uint thread, Call call) in _calls)
        {
            // Any entry suspends dentry caching, so extra time goes only to calls whose final request we will see.
            if (isBusy && thread != UnknownThread && call.ExpectsRequest && call.BusyTicks < MaxBusyTicks)
            {
                call.BusyTicks++;
            }
            else if (++call.Age == TtlTicks)
            {
                Forget(thread);
            }
        }
    }

    private void Forget(uint thread)
    {
        if (_calls.Remove(thread, out Call? call))
        {
            call.Found.ForEach(found => Unpin(found.Pinned));
        }
    }

    private void Unpin(OpenInode? pinned)
    {
        if (pinned is not null)
        {
            unpin(pinned);
        }
    }

    private Call? RetryOf(uint thread) =>
        _calls.Count > 0 && _calls.TryGetValue(thread, out Call? call) && !call.IsOver ? call : null;

    private sealed class Call
    {
        public List<(FileAttributes File, byte[]? Target, OpenInode? Pinned)> Found { get; } = [];

        /// <summary>The directories of its lookups.</summary>
        public HashSet<ulong> Searched { get; } = [];

        /// <summary>The nodes of <see cref="NoteChecked"/>, also from after the chain has ended.</summary>
        public HashSet<ulong> Checked { get; } = [];

        /// <summary>The kind of request that failed.</summary>
        public FuseOpcode Request { get; set; }

        /// <summary>
        /// The call is an open, so it ends with a request. Other calls may end at any directory without one.
        /// </summary>
        public bool Opens => Request is FuseOpcode.Open or FuseOpcode.Create or FuseOpcode.OpenDir;

        /// <summary>The directory of the last lookup; before the first, the node of the request that failed.</summary>
        public ulong Node { get; set; }

        /// <summary>The last lookup: its directory, and the hash of the name.</summary>
        public (ulong, ulong) Lookup { get; set; }

        /// <summary>How often it was repeated in a row.</summary>
        public int SameLookups { get; set; }

        /// <summary>What the last lookup found, if the path can continue there; else 0.</summary>
        public ulong Directory { get; set; }

        /// <summary>The next lookup may be in any directory: at the start, and after a symbolic link.</summary>
        public bool ContinuesAnywhere { get; set; } = true;

        /// <summary>The thread has begun another path.</summary>
        public bool IsOver { get; set; }

        /// <summary>The last lookup of the retry has found nothing so far.</summary>
        public bool IsMissing { get; set; }

        /// <summary>An open or a link is still to come. The second path of a link ends the chain.</summary>
        public bool ExpectsRequest => !IsMissing && (Request == FuseOpcode.Link || (Opens && !IsOver));

        public int Age { get; set; }

        /// <summary>Seconds that have not counted toward its age.</summary>
        public int BusyTicks { get; set; }

        public bool MayContinueIn(ulong parent) =>
            ContinuesAnywhere || parent == Directory || (Directory != 0 && (Opens || Searched.Contains(parent)));

        public int IndexOf(ulong node) => Found.FindLastIndex(found => found.File.Handle.Packed == node);
    }
}
