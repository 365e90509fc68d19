using BfsClient.Rpc;
using BfsCore.FileProtocol;

namespace BfsClient.Fuse;

/// <summary>
/// Keeps the kernel from counting the removal of a name twice. It decrements its link count when the removing thread
/// runs again (fuse_entry_unlinked), also if another thread has applied the lower count by then. At zero, link(2) fails
/// with ENOENT without a request. Only files with several names have an entry, until the kernel forgets them.
/// </summary>
internal sealed class KernelLinkCounts
{
    /// <summary>Seconds for a thread to apply the reply to its removal.</summary>
    private const int TtlTicks = 3;

    private readonly Dictionary<ulong, Sent> _files = new(HandleComparer.Instance);
    private readonly Dictionary<ulong, Removal> _removals = new(HandleComparer.Instance);
    private long _now;

    public bool HasRemovals => _removals.Count > 0;

    /// <summary>The kernel is about to be sent these attributes.</summary>
    /// <param name="minSize">Its size of the file is at least this.</param>
    /// <returns>Whether it must discard them: they have the count that it may be about to compute.</returns>
    public bool NoteSent(in FileAttributes file, ulong minSize)
    {
        ulong node = file.Handle.Packed;
        Sent sent = new(file.Nlink, FileRights.Of(file), file.SizeBytes);
        if (file.Nlink > 1 && !sent.Rights.IsDirectory)
        {
            _files[node] = sent;
        }
        else
        {
            _files.Remove(node);
        }
        if (!_removals.TryGetValue(node, out Removal removal))
        {
            return false;
        }
        if (file.Nlink == 0 || sent.Rights != removal.Before.Rights
            || sent.Size != Math.Max(removal.Before.Size, minSize))
        {
            // Another mount's change must not stay hidden.
            _removals.Remove(node);
            return false;
        }
        return file.Nlink < removal.Before.Links;
    }

    /// <summary>The kernel asks to remove a name of the file.</summary>
    /// <returns>Whether it knows another.</returns>
    public bool Removing(ulong node)
    {
        if (!_files.TryGetValue(node, out Sent before) || before.Links < 2)
        {
            return false;
        }
        _removals[node] = new Removal(before, Expires: long.MaxValue);
        return true;
    }

    /// <summary>That request is about to get its reply.</summary>
    public void Removed(ulong node, bool succeeded)
    {
        if (!_removals.Remove(node, out Removal removal) || !succeeded)
        {
            return;
        }
        _removals[node] = removal with { Expires = _now + TtlTicks };
        if (_files.TryGetValue(node, out Sent sent) && sent.Links == removal.Before.Links)
        {
            _files[node] = sent with { Links = sent.Links - 1 };
        }
    }

    public void Forget(ulong node)
    {
        _files.Remove(node);
        _removals.Remove(node);
    }

    /// <summary>A second has passed.</summary>
    public void Tick()
    {
        _now++;
        foreach ((ulong node, Removal removal) in _removals)
        {
            if (_now >= removal.Expires)
            {
                _removals.Remove(node);
            }
        }
    }

    private readonly record struct Sent(uint Links, FileRights Rights, ulong Size);

    private readonly record struct Removal(Sent Before, long Expires);
}
