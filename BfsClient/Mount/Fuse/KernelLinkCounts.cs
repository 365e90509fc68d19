using BfsClient.Mount.Rpc;

namespace BfsClient.Mount.Fuse;

/// <summary>
/// Keeps the kernel from counting the removal of a name twice. The kernel decrements its link count when the removing
/// thread runs again (fuse_entry_unlinked), even if a reply to another thread has already lowered it. At zero, link(2)
/// fails with ENOENT without a request. Only files with several names are tracked, until the kernel forgets them.
/// </summary>
internal sealed class KernelLinkCounts
{
    /// <summary>Seconds for a thread to apply the reply to its removal.</summary>
    private const int TtlTicks = 3;

    private readonly Dictionary<ulong, Sent> _files = new(HandleComparer.Instance);
    private readonly Dictionary<ulong, Removal> _removals = new(HandleComparer.Instance);

    // The files of answered removals, by the thread that asked.
    private readonly Dictionary<uint, ulong> _answered = [];
    private long _now;

    public bool HasRemovals => _removals.Count > 0;

    /// <summary>The kernel is about to be sent these attributes.</summary>
    /// <param name="cached">The kernel's size of the file before this reply.</param>
    /// <returns>The link count to send: the file's, or the previous one if the kernel may be about to decrement
    /// it.</returns>
    public uint NoteSent(in FileAttributes file, KernelSize cached)
    {
        ulong node = file.Handle.Packed;
        Sent sent = new(file.Nlink, file.Mode, FileRights.Of(file), file.SizeBytes);
        if (file.Nlink > 1 && !FileTypes.IsDirectory(file))
        {
            _files[node] = sent;
        }
        else
        {
            _files.Remove(node);
        }
        if (!_removals.TryGetValue(node, out Removal removal))
        {
            return file.Nlink;
        }
        Sent before = removal.Before;
        if (file.Nlink == 0 || (sent.Mode, sent.Rights) != (before.Mode, before.Rights)
            || sent.Size != Math.Max(before.Size, cached.Min) || sent.Size < cached.Max)
        {
            // Another mount's change must not stay hidden.
            End(node);
            return file.Nlink;
        }
        return Math.Max(file.Nlink, before.Links);
    }

    /// <summary>The kernel asks to remove a name of the file.</summary>
    /// <returns>Whether the kernel knows that the file has another name.</returns>
    public bool Removing(ulong node)
    {
        if (!_files.TryGetValue(node, out Sent before) || before.Links < 2)
        {
            return false;
        }
        End(node);
        _removals[node] = new Removal(before, Expires: long.MaxValue, Thread: 0);
        return true;
    }

    /// <summary>The request of <see cref="Removing"/> is about to get its reply.</summary>
    /// <param name="thread">Zero if it is in another PID namespace.</param>
    public void Removed(ulong node, uint thread, bool succeeded)
    {
        if (!_removals.Remove(node, out Removal removal) || !succeeded)
        {
            return;
        }
        _removals[node] = removal with { Expires = _now + TtlTicks, Thread = thread };
        if (thread != 0)
        {
            _answered[thread] = node;
        }
        if (_files.TryGetValue(node, out Sent sent) && sent.Links == removal.Before.Links)
        {
            _files[node] = sent with { Links = sent.Links - 1 };
        }
    }

    /// <summary>A thread makes a request, so it has applied the reply to its last one.</summary>
    public void Heard(uint thread)
    {
        if (_answered.Count > 0 && _answered.TryGetValue(thread, out ulong node))
        {
            End(node);
        }
    }

    /// <summary>The kernel has evicted the file.</summary>
    public void Forget(ulong node)
    {
        _files.Remove(node);
        End(node);
    }

    /// <summary>A second has passed.</summary>
    public void Tick()
    {
        _now++;
        foreach ((ulong node, Removal removal) in _removals)
        {
            if (_now >= removal.Expires)
            {
                End(node);
            }
        }
    }

    private void End(ulong node)
    {
        if (_removals.Remove(node, out Removal removal))
        {
            _answered.Remove(removal.Thread);
        }
    }

    /// <param name="Mode">With setuid and setgid, which the rights lack.</param>
    private readonly record struct Sent(uint Links, uint Mode, FileRights Rights, ulong Size);

    private readonly record struct Removal(Sent Before, long Expires, uint Thread);
}
