using System.Numerics;
using BfsClient.Rpc;
using BfsCore.FileProtocol;

namespace BfsClient.Cache;

/// <summary>The holes that this mount's writes have left in a file, a bit for each block.</summary>
/// <param name="CtimeNanos">The file's change time then; with another one the holes are unknown.</param>
internal sealed record CachedHoles(long CtimeNanos, BigInteger Blocks);

/// <summary>What is known of an inode, and since when; <see cref="KnownDrive"/> keeps it.</summary>
/// <param name="lastMutation">Whatever was asked for before this change of ours may be outdated.</param>
internal sealed class CachedInode(FileHandle handle, long lastMutation, Validity validity)
{
    /// <summary>Callers that are remembered.</summary>
    private const int MaxGrants = 4;

    private List<(Credentials Credentials, uint Rights)>? _grants;
    private FileAttributes _attributes;
    private CacheStamp _stamp = CacheStamp.Never;
    private bool _hasAttributes;
    private DentryCache? _dentries;
    private CacheStamp _dentriesStamp = CacheStamp.Never;

    // Answers to requests up to this one count only under a lease.
    private long _revalidatedSerial;

    // While changes of ours are under way; else null, as there are many files, and few of them change.
    private Result? _result;

    public FileHandle Handle { get; } = handle;

    /// <summary>Where it was listed last, and its place there; null if that is not known.</summary>
    public CachedInode? Directory { get; set; }
    public ulong Key { get; set; }

    /// <summary>
    /// Programs have it open here, or the replicas do not have all that they wrote: then it is not forgotten.
    /// </summary>
    public bool IsInUse { get; set; }

    /// <summary>This mount has changed it.</summary>
    public bool WasMutatedLocally { get; private set; }

    /// <summary>Writes wait in the write-behind queue or for their results: the replicas' content lacks them.</summary>
    public bool HasPendingWrites { get; set; }

    /// <summary>Changes of ours that are under way.</summary>
    public int MutationsInFlight { get; private set; }

    /// <summary>Of these, how many move bytes in other ways than by writing them.</summary>
    public int ReshapesInFlight { get; set; }

    /// <summary>When the last change of ours began or ended.</summary>
    public long LastMutation { get; private set; } = lastMutation;

    /// <summary>It may be forgotten.</summary>
    public bool IsEvictable => MutationsInFlight == 0 && !IsInUse;

    /// <summary>Neither attributes nor names are known.</summary>
    public bool IsEmpty => !(_hasAttributes && _stamp.Mutation >= validity.InvalidatedAt)
        && !(_dentries is not null && _dentriesStamp.Mutation >= validity.InvalidatedAt);

    /// <summary>What it holds, if that is known.</summary>
    public CachedData? Data { get; set; }

    public CachedHoles? Holes { get; set; }

    /// <summary>Of a symbolic link; null if it is not known.</summary>
    public byte[]? Target { get; set; }

    /// <summary>The last attributes that were heard, whether or not they count.</summary>
    public ref readonly FileAttributes Last => ref _attributes;

    /// <summary>Since when they count.</summary>
    public CacheStamp Stamp => _stamp;

    /// <summary>As the replicas would answer now.</summary>
    public bool TryGetLeased(out FileAttributes attributes)
    {
        attributes = _attributes;
        return MutationsInFlight == 0 && _hasAttributes && validity.IsLeased(Handle, _stamp);
    }

    /// <summary>The same, or as they would have answered a moment ago.</summary>
    public bool TryGetValid(out FileAttributes attributes) =>
        TryGetLeased(out attributes) || (MutationsInFlight == 0 && _hasAttributes && IsWithinTtl(_stamp));

    /// <summary>Whether an answer is within its timeout, and not from before the last open or lock.</summary>
    public bool IsWithinTtl(in CacheStamp stamp) => stamp.Serial > _revalidatedSerial && validity.IsWithinTtl(stamp);

    public bool IsValid(in CacheStamp stamp) => validity.IsLeased(Handle, stamp) || IsWithinTtl(stamp);

    /// <summary>No other mount has changed it since this stamp; <see cref="CacheStamp.NoLease"/> if unleased.</summary>
    public long LeaseStamp => Math.Max(_stamp.Lease, _dentriesStamp.Lease) is var stamp && validity.Holds(Handle, stamp)
        ? stamp : CacheStamp.NoLease;

    /// <summary>Change times only grow: the newest of what an answer says and what is known.</summary>
    public FileAttributes Newest(in FileAttributes reply)
    {
        ref readonly FileAttributes known = ref _attributes;
        (CacheStamp stamp, bool isKnown) = (_stamp, _hasAttributes);
        if (_result is not null)
        {
            known = ref _result.Newest;
            (stamp, isKnown) = (_result.Asked, _result.IsKnown);
        }
        return isKnown && validity.IsValid(Handle, stamp) && known.CtimeNanos > reply.CtimeNanos ? known : reply;
    }

    /// <summary>Whether nothing shows that it has changed since something was asked for, a moment ago.</summary>
    /// <param name="ctimeNanos">Its change time then.</param>
    public bool IsUnchangedSince(in CacheStamp stamp, long ctimeNanos) => MutationsInFlight == 0 && LastMutation <= stamp.Mutation
        && _attributes.CtimeNanos == ctimeNanos && IsWithinTtl(stamp);

    /// <summary>Names as they were known last, whether or not they count.</summary>
    public DentryCache? LastDentries => _dentries;

    /// <summary>Names that are known of a directory; null when none are.</summary>
    public DentryCache? Dentries => MutationsInFlight == 0 && _dentries is not null && validity.IsLeased(Handle, _dentriesStamp)
        ? _dentries : null;

    /// <summary>
    /// The same at the end of a change of ours, which is to be made there too: nothing if another one is under way,
    /// whose place in the order is not known.
    /// </summary>
    public DentryCache? DentriesAfterMutation()
    {
        _dentries = MutationsInFlight == 1 && _dentries is not null && validity.IsLeased(Handle, _dentriesStamp) ? _dentries : null;
        return _dentries;
    }

    /// <summary>The same, to add to them what was asked for.</summary>
    public DentryCache DentriesToFill(in CacheStamp stamp)
    {
        if (Dentries is { } known)
        {
            return known;
        }
        (_dentries, _dentriesStamp) = (new DentryCache(), stamp);
        _grants?.Clear();
        return _dentries;
    }

    /// <summary>
    /// Attributes that were asked for, and since when nothing of ours has changed them. Answers may overtake each
    /// other: change times only grow.
    /// </summary>
    /// <returns>Whether they are the newest.</returns>
    public bool Store(in FileAttributes attributes, in CacheStamp stamp)
    {
        bool isValid = _hasAttributes && validity.IsValid(Handle, _stamp);
        if (isValid && attributes.CtimeNanos < _attributes.CtimeNanos)
        {
            return false;
        }
        // Nothing has changed between the two.
        bool isSame = isValid && attributes.CtimeNanos == _attributes.CtimeNanos;
        Set(attributes, isSame ? _stamp.Max(stamp) : stamp);
        return true;
    }

    private void Set(in FileAttributes attributes, in CacheStamp stamp)
    {
        if (attributes.Mode != _attributes.Mode || attributes.Uid != _attributes.Uid
            || attributes.Gid != _attributes.Gid || MayHaveOtherAcl(attributes))
        {
            _grants?.Clear();
        }
        (_attributes, _stamp, _hasAttributes) = (attributes, stamp, true);
    }

    /// <summary>Whether its access control list may be another than that of the attributes that are known.</summary>
    private bool MayHaveOtherAcl(in FileAttributes attributes) =>
        ((attributes.Flags | _attributes.Flags) & AttributeFlags.HasAccessList) != 0
            && attributes.CtimeNanos != _attributes.CtimeNanos;

    /// <summary>A change of ours in a directory was one of this file too.</summary>
    /// <returns>Whether it is known how it is now: false if too little was, and of directories, which have parents, and
    /// of what lost its last name.</returns>
    public bool TryUpdateLinks(long mutation, int links, ChangeTime time)
    {
        if (!TryGetLeased(out FileAttributes known) || (known.Mode & ModeBits.TypeMask) == ModeBits.Directory
            || known.Nlink + links == 0)
        {
            return false;
        }
        LastMutation = mutation;
        if (known.CtimeNanos >= time.Nanos)
        {
            // They were asked for after the change, whose result took longer.
            return true;
        }
        _attributes.Nlink = (uint)(known.Nlink + links);
        time.SetCtime(ref _attributes);
        UpdateDataVersion();
        return true;
    }

    /// <summary>What is known of it counts no longer.</summary>
    /// <param name="mutation">The number of the change.</param>
    public void Invalidate(long mutation)
    {
        (_hasAttributes, _dentries, LastMutation) = (false, null, mutation);
        if (_result is not null)
        {
            _result.IsKnown = false;
        }
        _grants?.Clear();
    }

    /// <summary>
    /// An open or a lock must show what other mounts did until now. Nothing that was requested earlier is used unless
    /// it is leased or confirmed, including answers that are still in flight.
    /// </summary>
    public void Revalidate() => _revalidatedSerial = validity.Serial;

    /// <summary>The kernel's pages will count as this version's: none may be filled from content that is not.</summary>
    public void RevalidateIfInexact(in FileAttributes version)
    {
        if (Data is { } content && (content.MayLackWrites || content.CtimeNanos < version.CtimeNanos))
        {
            Revalidate();
        }
    }

    /// <summary>It was changed here, though the replicas are not told yet.</summary>
    public void Touch(long mutation) => (LastMutation, WasMutatedLocally) = (mutation, true);

    /// <summary>A change of ours begins.</summary>
    public void BeginMutation(long mutation, in CacheStamp stamp)
    {
        Touch(mutation);
        if (MutationsInFlight++ == 0)
        {
            _result = new Result { Asked = stamp, IsKnown = true };
        }
    }

    /// <summary>
    /// A change of ours has its result. When the last has, the newest attributes are the right ones: change times only
    /// grow.
    /// </summary>
    /// <param name="attributes">As the result has them; null if it does not tell.</param>
    /// <param name="isLeased">The replicas tell if others change them.</param>
    public void EndMutation(long mutation, FileAttributes? attributes, bool isLeased = true)
    {
        LastMutation = mutation;
        Result result = _result!;
        result.Asked = isLeased ? result.Asked : result.Asked.WithoutLease;
        if (attributes is not { } known)
        {
            result.IsKnown = false;
        }
        else if (known.CtimeNanos >= result.Newest.CtimeNanos)
        {
            result.Newest = known;
        }
        EndOne();
    }

    /// <summary>A change of ours was refused before it changed anything.</summary>
    public void EndUnchanged(long mutation)
    {
        LastMutation = mutation;
        EndOne();
    }

    private void EndOne()
    {
        if (--MutationsInFlight > 0)
        {
            return;
        }
        Result result = _result!;
        _result = null;
        if (!result.IsKnown)
        {
            _hasAttributes = false;
            _grants?.Clear();
        }
        else if (result.HasAttributes)
        {
            Set(result.Newest, result.Asked);
            UpdateDataVersion();
        }
    }

    /// <summary>If nobody else has changed anything since the content was known, all changes are in it.</summary>
    private void UpdateDataVersion()
    {
        if (Data is { } content && IsValid(content.Stamp))
        {
            content.IsExact &= validity.IsLeased(Handle, content.Stamp);
            content.MayLackWrites |= !content.IsExact;
            content.CtimeNanos = _attributes.CtimeNanos;
        }
    }

    /// <summary>The replicas let this caller read a file, or search (1) or list (4) a directory.</summary>
    public void Grant(in Credentials cred, uint rights)
    {
        _grants ??= [];
        int at = IndexOf(cred);
        if (at >= 0)
        {
            _grants[at] = (cred, _grants[at].Rights | rights);
            return;
        }
        if (_grants.Count == MaxGrants)
        {
            _grants.RemoveAt(0);
        }
        _grants.Add((cred, rights));
    }

    public bool IsGranted(in Credentials cred, uint rights) =>
        IndexOf(cred) is >= 0 and int at && (_grants![at].Rights & rights) == rights;

    private int IndexOf(in Credentials cred)
    {
        for (int i = 0; i < _grants?.Count; i++)
        {
            if (_grants[i].Credentials.Equals(cred))
            {
                return i;
            }
        }
        return -1;
    }

    /// <summary>What changes of ours made of it, which may end in any order.</summary>
    private sealed class Result
    {
        /// <summary>The newest attributes that came with one.</summary>
        public FileAttributes Newest;

        /// <summary>Since when they count.</summary>
        public CacheStamp Asked;

        /// <summary>False once a change did not say what it made of the file.</summary>
        public bool IsKnown;

        /// <summary>False if all were refused.</summary>
        public bool HasAttributes => Newest.Mode != 0;
    }
}
