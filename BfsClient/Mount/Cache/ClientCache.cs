using System.Diagnostics.CodeAnalysis;
using BfsClient.Mount.Async;
using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;
using static BfsClient.Mount.Rpc.FileTypes;

namespace BfsClient.Mount.Cache;

/// <summary>
/// Serves attributes, link targets and file data from memory, and stores what the replicas reply
/// (docs/internals/client-cache.md). It sends nothing: on a miss the caller fetches. <see cref="DirectoryCache"/> does
/// the same for names, and <see cref="CacheUpdater"/> applies this mount's mutations.
/// </summary>
internal sealed class ClientCache
{
    public const int DefaultMaxInodes = 1 << 17;

    private readonly FailureLog _failures;

    /// <param name="maxDataBytes">Of the data cache; null: by the machine's memory.</param>
    public ClientCache(Validity validity, FailureLog failures, int maxInodes, long? maxDataBytes)
    {
        (Validity, _failures) = (validity, failures);
        Data = new DataCache(maxDataBytes ?? DataCache.DefaultCapacityBytes);
        Inodes = new InodeTable(validity, Data, maxInodes);
    }

    public Validity Validity { get; }

    public InodeTable Inodes { get; }

    public DataCache Data { get; }

    public AccessCache Access { get; } = new();

    /// <summary>Read requests that were served without the replicas.</summary>
    public long Hits { get; private set; }

    public void NoteHit() => Hits++;

    /// <summary>A call or a prefetch has thrown. The cache may be half updated, so it is invalidated.</summary>
    public void NoteFailure(string what, Exception failure)
    {
        _failures.Note(what, failure);
        Inodes.InvalidateAll();
    }

    /// <summary>The stamp for a request that is sent now.</summary>
    public CacheStamp Stamp() => Validity.Stamp(Inodes.LastMutation);

    public long LeaseStampOf(FileHandle directory) => Inodes.Find(directory)?.LeaseStamp ?? CacheStamp.NoLease;

    /// <summary>The directory's lease stamp, if a leased dentry maps the name to this file.</summary>
    public long LeaseStampOf(FileHandle directory, ReadOnlySpan<byte> name, FileHandle file) =>
        Inodes.Find(directory) is { Dentries: { } dentries } parent
            && dentries.TryFind(name, out FileHandle named) && named == file ? parent.LeaseStamp : CacheStamp.NoLease;

    public bool LeaseHolds(FileHandle file, long stamp) => Validity.Holds(file, stamp);

    /// <summary>Leased attributes. For a file that is open or was mutated here, any within their TTL.</summary>
    public bool TryGetAttributes(in Credentials cred, FileHandle handle, out FileAttributes attributes)
    {
        attributes = default;
        bool isHit = Access.IsAccepted(cred.Uid) && Inodes.FindOrRestore(handle) is { } inode
            && (inode.IsInUse || inode.WasMutatedLocally
                ? inode.TryGetValid(out attributes) : inode.TryGetLeased(out attributes));
        if (isHit)
        {
            Hits++;
        }
        return isHit;
    }

    /// <inheritdoc cref="CachedInode.Lacks"/>
    public bool Lacks(in Credentials cred, FileHandle file, AttributeFlags flag)
    {
        bool isHit = Access.IsAccepted(cred.Uid) && Inodes.FindOrRestore(file) is { } inode && inode.Lacks(flag);
        if (isHit)
        {
            Hits++;
        }
        return isHit;
    }

    /// <summary>Whether the directory is certain not to have been removed.</summary>
    public bool Exists(in Credentials cred, FileHandle directory) => Access.IsAccepted(cred.Uid)
        && Inodes.TryGetLeased(directory, out FileAttributes attributes) && attributes.Nlink > 0;

    /// <summary>The newer of a reply's attributes and the cached ones.</summary>
    public FileAttributes Newest(in FileAttributes reply) => Inodes.Find(reply.Handle)?.Newest(reply) ?? reply;

    /// <returns>The inode, unless this mount has mutated it since the request.</returns>
    public CachedInode? StoreAttributes(in FileAttributes attributes, in CacheStamp stamp)
    {
        if (attributes.Handle == SnapshotWire.Directory)
        {
            // Never cached: this directory can change without a break of the lease. See DentryCache.MayAppear.
            return null;
        }
        CachedInode inode = Inodes.GetOrAdd(attributes.Handle);
        if (inode.MutationsInFlight > 0 || Inodes.LastMutationOf(attributes.Handle) > stamp.Mutation)
        {
            return null;
        }
        if (inode.Store(attributes, stamp) && inode.Data is { } data)
        {
            if (data.CtimeNanos != attributes.CtimeNanos)
            {
                Data.Invalidate(inode);
            }
            else
            {
                data.Confirm(stamp);
            }
        }
        return inode;
    }

    /// <summary>A symbolic link's target never changes, so it is valid while the link's attributes are.</summary>
    public bool TryGetTarget(in Credentials cred, FileHandle link, [NotNullWhen(true)] out byte[]? target)
    {
        target = Access.IsAccepted(cred.Uid) && Inodes.Find(link) is { Target: { } cached } inode
            && inode.TryGetLeased(out _) ? cached : null;
        if (target is not null)
        {
            Hits++;
        }
        return target is not null;
    }

    public void StoreTarget(in Credentials cred, FileHandle link, byte[] target)
    {
        Access.NoteAccepted(cred.Uid);
        Inodes.GetOrAdd(link).StoreTarget(target);
    }

    /// <param name="withContent">A small file is a hit only if its data is cached too.</param>
    public bool TryOpen(in Credentials cred, FileHandle handle, bool withContent, out FileAttributes attributes)
    {
        attributes = default;
        if (!Access.IsAccepted(cred.Uid) || Inodes.FindOrRestore(handle) is not { } inode
            || !inode.TryGetLeased(out attributes)
            || (withContent && IsRegular(attributes) && attributes.SizeBytes is > 0 and <= DataCache.MaxFileBytes
                && !HasData(cred, inode)))
        {
            return false;
        }
        if (withContent && IsRegular(attributes) && attributes.SizeBytes == 0 && inode.Data is null)
        {
            StoreData(inode, attributes, inode.Stamp, []);
        }
        Hits++;
        return true;
    }

    /// <summary>Stores the reply to an Open: attributes, and the data of a small file.</summary>
    /// <returns>False if the reply is malformed.</returns>
    public bool StoreOpened(in Credentials cred, ReadOnlySpan<byte> body, in CacheStamp stamp,
        out FileAttributes attributes)
    {
        WireReader reader = new(body);
        attributes = reader.Attributes();
        if (!reader.Ok || (reader.Remaining > 0 && (ulong)reader.Remaining != attributes.SizeBytes))
        {
            return false;
        }
        Access.NoteAccepted(cred.Uid);
        if (IsRegular(attributes) && (ulong)reader.Remaining == attributes.SizeBytes
            && StoreAttributes(attributes, stamp) is { } inode && inode.Last.CtimeNanos == attributes.CtimeNanos)
        {
            if (inode.Data is null or { IsExact: false })
            {
                StoreData(inode, attributes, stamp, reader.ToEnd());
            }
            if (!Access.MayRead(cred, inode))
            {
                inode.Grant(cred, AccessMask.Read);
            }
        }
        return true;
    }

    public void StoreData(CachedInode inode, in FileAttributes attributes, in CacheStamp stamp, ReadOnlySpan<byte> data)
    {
        if (!inode.HasPendingWrites && (!Validity.IsStrict || stamp.Lease != CacheStamp.NoLease))
        {
            Data.Store(inode, attributes.CtimeNanos, stamp, data);
        }
    }

    /// <summary>Whether the file's data is leased, and the caller may read it.</summary>
    public bool HasData(in Credentials cred, CachedInode inode) =>
        TryGetData(inode, acceptsTtl: false, out _) && Access.MayRead(cred, inode);

    /// <param name="acceptsTtl">Unleased data within its TTL will do.</param>
    public bool TryRead(in Credentials cred, CachedInode inode, ulong offset, Span<byte> destination, bool acceptsTtl,
        out int count)
    {
        count = 0;
        if (!TryGetData(inode, acceptsTtl, out CachedData? data) || !Access.MayRead(cred, inode))
        {
            return false;
        }
        Data.Touch(data);
        count = data.Read(offset, destination);
        Hits++;
        return true;
    }

    /// <summary>The file's length including all local writes.</summary>
    public bool TryGetLength(CachedInode inode, out int length)
    {
        bool isCached = TryGetData(inode, acceptsTtl: true, out CachedData? data);
        length = data?.Length ?? 0;
        return isCached;
    }

    private bool TryGetData(CachedInode inode, bool acceptsTtl, [NotNullWhen(true)] out CachedData? data)
    {
        data = inode.Data;
        return data is { HasAppended: false } && inode.ReshapesInFlight == 0
            && (Validity.IsLeased(inode.Handle, data.Stamp) || (acceptsTtl && inode.IsWithinTtl(data.Stamp)));
    }
}
