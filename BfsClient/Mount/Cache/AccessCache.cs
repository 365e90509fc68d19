using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Cache;

/// <summary>Which users may be served from the cache: a hit must not grant what the replicas would deny.</summary>
internal sealed class AccessCache
{
    private readonly HashSet<uint> _accepted = [];
    private bool _isRootUnsquashed;

    /// <summary>An operation of this user succeeded, so the replicas let this mount act as the user.</summary>
    public void NoteAccepted(uint user) => _accepted.Add(user);

    /// <summary>Root did something that the user "nobody" may not do.</summary>
    public void NoteRootUnsquashed() => _isRootUnsquashed = true;

    public bool IsAccepted(uint user) => _accepted.Contains(user);

    /// <summary>Whether a file's mode decides what this user may do; it does not for a squashed root.</summary>
    public bool ModeApplies(uint user) => IsAccepted(user) && (user != 0 || _isRootUnsquashed);

    public bool MaySearch(in Credentials cred, CachedInode directory) => IsAccepted(cred.Uid)
        && (directory.IsGranted(cred, AccessMask.Execute) || (ModeApplies(cred.Uid)
            && directory.TryGetLeased(out FileAttributes attributes)
            && cred.IsGranted(attributes, AccessMask.Execute)));

    /// <summary>The owner may read an open file; others by its mode, or if the replicas have let them.</summary>
    public bool MayRead(in Credentials cred, CachedInode file) => file.IsGranted(cred, AccessMask.Read)
        || (ModeApplies(cred.Uid) && (cred.Uid == file.Last.Uid || cred.IsGranted(file.Last, AccessMask.Read)));

    /// <summary>Whether a squashed root is certain to be denied write access.</summary>
    public static bool DeniesSquashedWrite(in FileAttributes file) =>
        file.Uid != FileLimits.Nobody && file.Gid != FileLimits.Nobody && (file.Mode & AccessMask.Write) == 0
            && (file.Flags & AttributeFlags.HasAccessList) == 0;
}
