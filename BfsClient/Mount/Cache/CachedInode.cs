using System.Numerics;
using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Cache;

/// <summary>The holes that this mount's writes have left in a file, a bit for each block.</summary>
/// <param name="CtimeNanos">The file's change time after those writes. If the file has another, its holes are
/// unknown.</param>
internal sealed record CachedHoles(long CtimeNanos, BigInteger Blocks);

/// <summary>
/// The cached attributes, dentries and data of an inode, each with its stamp. Owned by the <see cref="InodeTable"/>.
/// </summary>
/// <param name="lastMutation">Replies to requests from before this mutation may be stale.</param>
internal sealed class CachedInode(FileHandle handle, long lastMutation, Validity validity)
{
    /// <summary>How many credentials' permissions are cached.</summary>
    private const int MaxGrants = 4;

    private List<(Credentials Credentials, uint Rights)>? _grants;
    private FileAttributes _attributes;
    private CacheStamp _stamp = CacheStamp.Never;
    private bool _hasAttributes;
    private bool _wasLastReplyLeased;
    private DentryCache? _dentries;
    private CacheStamp _dentriesStamp = CacheStamp.Never;

    // Replies to requests up to this one are valid only under a lease.
    private long _revalidatedSerial;

    // The number of the partial delegation that holds or held it, negative if it was recalled; 0: none.
    private long _heldUnder;

    // Null unless mutations are in flight: there are many inodes, and few change.
    private Result? _result;

    public FileHandle Handle { get; } = handle;

    /// <summary>The directory that listed it last; null if unknown.</summary>
    public CachedInode? Directory { get; private set; }
    /// <summary>The key of its name in <see cref="FoundIn"/>.</summary>
    public ulong Key { get; private set; }

    /// <summary>The directory in which it was last found or created; zero if unknown. Only a hint.</summary>
    public FileHandle FoundIn { get; private set; }

    /// <summary>
    /// The name by which it was last found or created, even without a lease. Only a hint, for messages and for guessing
    /// paths.
    /// </summary>
    public (FileHandle Directory, byte[] Name)? LastName { get; private set; }

    /// <summary>When a program last began to list it.</summary>
    public long ListedMicros { get; private set; } = long.MinValue / 2;

    /// <summary>It is open or dirty here, and so cannot be evicted.</summary>
    public bool IsInUse { get; private set; }

    public bool WasMutatedLocally { get; private set; }

    /// <summary>Writes are buffered or in flight: the replicas' data lacks them.</summary>
    public bool HasPendingWrites { get; private set; }

    public int MutationsInFlight { get; private set; }

    /// <summary>How many of the mutations in flight are <see cref="Mutation.Reshapes"/>.</summary>
    public int ReshapesInFlight { get; private set; }

    /// <summary>The mutation counter when its last local mutation began or ended.</summary>
    public long LastMutation { get; private set; } = lastMutation;

    /// <summary>On the logical clock of the <see cref="InodeTable"/>.</summary>
    public long LastUse { get; private set; }

    public bool IsEvictable => MutationsInFlight == 0 && !IsInUse;

    /// <summary>Neither attributes nor dentries are cached.</summary>
    public bool IsEmpty => !(_hasAttributes && _stamp.Mutation >= validity.InvalidatedAt)
        && !(_dentries is not null && _dentriesStamp.Mutation >= validity.InvalidatedAt);

    /// <summary>Null unless its data is cached.</summary>
    public CachedData? Data { get; private set; }

    public CachedHoles? Holes { get; private set; }

    /// <summary>A symbolic link's target; null unless cached.</summary>
    public byte[]? Target { get; private set; }

    /// <summary>The last attributes received, valid or not.</summary>
    public ref readonly FileAttributes Last => ref _attributes;

    public CacheStamp Stamp => _stamp;

    /// <summary>The attributes as the replicas would return them now.</summary>
    public bool TryGetLeased(out FileAttributes attributes)
    {
        attributes = _attributes;
        return MutationsInFlight == 0 && _hasAttributes && validity.IsLeased(Handle, _stamp);
    }

    /// <summary>The attributes, if they are leased or within their TTL.</summary>
    public bool TryGetValid(out FileAttributes attributes) =>
        TryGetLeased(out attributes) || (MutationsInFlight == 0 && _hasAttributes && IsWithinTtl(_stamp));

    /// <summary>
    /// Whether the file is known to lack a flag that only SetExtended sets. Buffered writes do not matter, nor does a
    /// SetExtended in flight, because its caller still waits. Attributes within their TTL suffice if the file is in
    /// use, was changed here, or came without a lease, since "ls -l" asks about each file that it has just listed.
    /// </summary>
    public bool Lacks(AttributeFlags flag)
    {
        if (!_hasAttributes || (_attributes.Flags & flag) != 0
            || (_result is not null && (!_result.IsComplete || (_result.Newest.Flags & flag) != 0)))
        {
            return false;
        }
        return IsInUse || WasMutatedLocally || !_wasLastReplyLeased
            ? IsValid(_stamp) : validity.IsLeased(Handle, _stamp);
    }

    /// <summary>Whether a reply is within its TTL, and not from before the last open or lock.</summary>
    public bool IsWithinTtl(in CacheStamp stamp) => stamp.Serial > _revalidatedSerial && validity.IsWithinTtl(stamp);

    public bool IsValid(in CacheStamp stamp) => validity.IsLeased(Handle, stamp) || IsWithinTtl(stamp);

    /// <summary>No other mount has changed it since this stamp; <see cref="CacheStamp.NoLease"/> if unleased.</summary>
    public long LeaseStamp => Math.Max(_stamp.Lease, _dentriesStamp.Lease) is var stamp && validity.Holds(Handle, stamp)
        ? stamp : CacheStamp.NoLease;

    /// <summary>The newer of a reply's attributes and the cached ones: change times only grow.</summary>
    public FileAttributes Newest(in FileAttributes reply)
    {
        ref readonly FileAttributes cached = ref _attributes;
        (CacheStamp stamp, bool isStored) = (_stamp, _hasAttributes);
        if (_result is not null)
        {
            cached = ref _result.Newest;
            (stamp, isStored) = (_result.Stamp, _result.IsComplete);
        }
        return isStored && validity.IsValid(Handle, stamp) && cached.CtimeNanos > reply.CtimeNanos ? cached : reply;
    }

    /// <summary>Whether a reply is within its TTL, and no change since its request is known.</summary>
    /// <param name="ctimeNanos">The change time at the request.</param>
    public bool IsUnchangedSince(in CacheStamp stamp, long ctimeNanos) =>
        MutationsInFlight == 0 && LastMutation <= stamp.Mutation
            && _attributes.CtimeNanos == ctimeNanos && IsWithinTtl(stamp);

    /// <summary>The last dentries cached, valid or not.</summary>
    public DentryCache? LastDentries => _dentries;

    /// <summary>A directory's leased dentries; null if there are none.</summary>
    public DentryCache? Dentries =>
        MutationsInFlight == 0 && _dentries is not null && validity.IsLeased(Handle, _dentriesStamp)
            ? _dentries : null;

    /// <summary>
    /// The dentries that an ending mutation is to update. They are invalidated if another mutation is in flight, as the
    /// order of the two is unknown.
    /// </summary>
    public DentryCache? DentriesAfterMutation()
    {
        if (MutationsInFlight != 1 || (_dentries is not null && !validity.IsLeased(Handle, _dentriesStamp)))
        {
            _dentries = null;
        }
        return _dentries;
    }

    /// <summary>The leased dentries, or an empty set with this stamp, to add a reply to.</summary>
    public DentryCache DentriesToFill(in CacheStamp stamp)
    {
        if (Dentries is { } cached)
        {
            return cached;
        }
        (_dentries, _dentriesStamp) = (new DentryCache(Handle), stamp);
        _grants?.Clear();
        return _dentries;
    }

    /// <summary>
    /// Stores attributes that no local mutation has changed since their request. Replies may overtake each other;
    /// change times only grow.
    /// </summary>
    /// <returns>Whether they are the newest.</returns>
    public bool Store(in FileAttributes attributes, in CacheStamp stamp)
    {
        bool isValid = _hasAttributes && validity.IsValid(Handle, _stamp);
        if (isValid && attributes.CtimeNanos < _attributes.CtimeNanos)
        {
            return false;
        }
        // Equal change times: the reply only confirms the cached attributes.
        bool isSame = isValid && attributes.CtimeNanos == _attributes.CtimeNanos;
        Set(attributes, isSame ? _stamp.Max(stamp) : stamp);
        _wasLastReplyLeased = stamp.Lease != CacheStamp.NoLease;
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

    /// <summary>Whether the ACL may differ from that of the cached attributes.</summary>
    private bool MayHaveOtherAcl(in FileAttributes attributes) =>
        ((attributes.Flags | _attributes.Flags) & AttributeFlags.HasAccessList) != 0
            && attributes.CtimeNanos != _attributes.CtimeNanos;

    /// <summary>Applies an unlink or a rename of this file.</summary>
    /// <returns>
    /// False if the inode must be invalidated instead: it is not leased, is a directory, whose parent may change, or
    /// has lost its last name.
    /// </returns>
    public bool TryUpdateLinks(long mutation, int links, ChangeTime time)
    {
        if (!TryGetLeased(out FileAttributes cached) || (cached.Mode & ModeBits.TypeMask) == ModeBits.Directory
            || cached.Nlink + links == 0)
        {
            return false;
        }
        LastMutation = mutation;
        if (cached.CtimeNanos >= time.Nanos)
        {
            // They were fetched after the mutation, whose result took longer.
            return true;
        }
        _attributes.Nlink = (uint)(cached.Nlink + links);
        time.SetCtime(ref _attributes);
        UpdateDataVersion();
        return true;
    }

    /// <summary>Invalidates attributes, dentries and permissions.</summary>
    /// <param name="mutation">The current mutation counter.</param>
    public void Invalidate(long mutation)
    {
        (_hasAttributes, _dentries, LastMutation) = (false, null, mutation);
        if (_result is not null)
        {
            _result.IsComplete = false;
        }
        _grants?.Clear();
    }

    /// <summary>
    /// An open or a lock must show what other mounts did until now. Nothing that was requested earlier is used unless
    /// it is leased or confirmed, including replies that are still in flight.
    /// </summary>
    public void Revalidate() => _revalidatedSerial = validity.Serial;

    /// <summary>
    /// Revalidates the inode if its cached data may not be of this version. The kernel's pages will count as this
    /// version, so they must not be filled from another.
    /// </summary>
    public void RevalidateIfInexact(in FileAttributes version)
    {
        if (Data is { } data && (data.MayLackWrites || data.CtimeNanos < version.CtimeNanos))
        {
            Revalidate();
        }
    }

    /// <summary>Records a local mutation that the replicas do not have yet.</summary>
    public void Touch(long mutation) => (LastMutation, WasMutatedLocally) = (mutation, true);

    public void NoteUsed(long use) => LastUse = use;

    /// <summary>
    /// Drops its references to other entries. Its children may still refer to it, and must not keep those alive.
    /// </summary>
    public void NoteEvicted() => (_dentries, Directory) = (null, null);

    public void DropDentries() => _dentries = null;

    public void NoteFoundIn(FileHandle directory, ReadOnlySpan<byte> name) =>
        (FoundIn, Key) = (directory, NameHash.KeyOf(name));

    public void NoteName(FileHandle directory, byte[]? name) => LastName = name is null ? null : (directory, name);

    public void NoteListedIn(CachedInode parent, ulong key) => (Directory, Key, FoundIn) = (parent, key, parent.Handle);

    public void NoteListingBegun() => ListedMicros = validity.NowMicros;

    public void Hold(long delegation) => _heldUnder = delegation;

    public void Recall(long delegation) => _heldUnder = -delegation;

    public bool IsHeldUnder(long delegation) => _heldUnder == delegation;

    public bool WasRecalledFrom(long delegation) => _heldUnder == -delegation;

    public void Attach(CachedData data) => Data = data;

    public void DetachData() => Data = null;

    public void StoreHoles(CachedHoles? holes) => Holes = holes;

    public void StoreTarget(byte[] target) => Target = target;

    public void Pin() => IsInUse = true;

    public void Unpin() => IsInUse = false;

    /// <summary>A write has entered the write buffer.</summary>
    public void NoteWrite(long mutation, int bytes)
    {
        Touch(mutation);
        HasPendingWrites |= bytes > 0;
    }

    public void NoteWritesEnded() => HasPendingWrites = false;

    public void BeginReshape() => ReshapesInFlight++;

    public void EndReshape() => ReshapesInFlight--;

    public void BeginMutation(long mutation, in CacheStamp stamp)
    {
        Touch(mutation);
        if (MutationsInFlight++ == 0)
        {
            _result = new Result { Stamp = stamp, IsComplete = true };
        }
    }

    /// <summary>
    /// A local mutation has its result. When the last one has, the newest attributes are stored: change times only
    /// grow.
    /// </summary>
    /// <param name="attributes">From the result; null if it has none.</param>
    /// <param name="isLeased">The lease covers them.</param>
    public void EndMutation(long mutation, FileAttributes? attributes, bool isLeased = true)
    {
        Result result = _result!;
        result.Stamp = result.Stamp.ForReply(isLeased);
        if (attributes is not { } cached)
        {
            result.IsComplete = false;
        }
        else if (cached.CtimeNanos >= result.Newest.CtimeNanos)
        {
            result.Newest = cached;
        }
        EndOne(mutation);
    }

    /// <summary>A local mutation was refused before it changed anything.</summary>
    public void EndUnchanged(long mutation) => EndOne(mutation);

    private void EndOne(long mutation)
    {
        LastMutation = mutation;
        if (--MutationsInFlight > 0)
        {
            return;
        }
        Result result = _result!;
        _result = null;
        if (!result.IsComplete)
        {
            _hasAttributes = false;
            _grants?.Clear();
        }
        else if (result.HasAttributes)
        {
            Set(result.Newest, result.Stamp);
            UpdateDataVersion();
        }
    }

    /// <summary>Valid data already contains the local mutations, so it takes their change time.</summary>
    private void UpdateDataVersion()
    {
        if (Data is { } data && IsValid(data.Stamp))
        {
            data.NoteMutation(_attributes.CtimeNanos, validity.IsLeased(Handle, data.Stamp));
        }
    }

    /// <summary>Caches that the replicas have granted these credentials the bits of <see cref="AccessMask"/>.</summary>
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

    /// <summary>The combined result of concurrent local mutations, which may end in any order.</summary>
    private sealed class Result
    {
        /// <summary>The newest attributes among their results.</summary>
        public FileAttributes Newest;

        public CacheStamp Stamp;

        /// <summary>False once a result has lacked the attributes.</summary>
        public bool IsComplete;

        /// <summary>False if all were refused.</summary>
        public bool HasAttributes => Newest.Mode != 0;
    }
}
