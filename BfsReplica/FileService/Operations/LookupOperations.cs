using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Storage;
using Directory = BfsReplica.FileService.Storage.Directory;

namespace BfsReplica.FileService.Operations;

/// <summary>
/// Lookup, and Readdir with attributes. Cookie 0 starts a listing, and 1 and 2 follow <c>.</c> and <c>..</c>. The
/// cookie after an entry is its key plus one, so a listing resumes correctly whatever happens to other names. The last
/// entry carries the end cookie, which saves a request.
/// </summary>
internal sealed class LookupOperations(Volume volume, Directory directories, HandleResolver handles)
{
    public const ulong AfterDot = 1;
    public const ulong AfterDotDot = 2;

    private ref struct Listing
    {
        public Volume Volume;
        public WireWriter Body;
        public int Limit;
        public int LastEntryStart;

        /// <summary>The last key written, and where its entries start: they are never split between replies.</summary>
        public ulong LastKey;
        public int LastKeyStart;
        public bool Full;
    }

    public Errno Lookup(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        ReadOnlySpan<byte> name = reader.Name();
        if (!reader.Ok)
        {
            return Errno.EINVAL;
        }
        Errno status = handles.ResolveParent(handle, name, caller, out uint parent);
        if (status != Errno.Ok)
        {
            return status;
        }
        ref readonly Inode directory = ref volume.GetInode(parent);
        uint number = name switch
        {
            [(byte)'.'] => parent,
            [(byte)'.', (byte)'.'] => handles.ParentOf(parent, directory),
            _ => directories.Find(directory, name),
        };
        if (volume.SnapshotId != 0 && parent == FileHandle.Root.Inode && name.SequenceEqual(".."u8))
        {
            return volume.WithSnapshotsDirectory(ref body);
        }
        if (number != 0)
        {
            return volume.WithAttributes(number, ref body);
        }
        return volume.IsSnapshotsName(parent, name) ? volume.WithSnapshotsDirectory(ref body)
            : EncryptionRules.WhenMissing(directory, name);
    }

    public Errno Readdir(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        ulong cookie = reader.U64();
        uint maxBytes = reader.U32();
        if (!reader.Ok)
        {
            return Errno.EINVAL;
        }
        Errno status = handles.Resolve(handle, out uint number);
        if (status != Errno.Ok)
        {
            return status;
        }
        ref readonly Inode directory = ref volume.GetInode(number);
        if (!directory.IsDirectory)
        {
            return Errno.ENOTDIR;
        }
        if (!caller.MayUseOpen(directory, Permission.Read))
        {
            return Errno.EACCES;
        }
        List(number, directory, cookie, (int)Math.Min(maxBytes, FileLimits.MaxTransferBytes), ref body);
        return Errno.Ok;
    }

    private void List(uint number, in Inode directory, ulong cookie, int limit, ref WireWriter body)
    {
        var listing = new Listing { Volume = volume, Body = body, Limit = limit };
        if (cookie < AfterDot)
        {
            WriteEntry(ref listing, AfterDot, number, "."u8);
        }
        if (cookie < AfterDotDot && !listing.Full)
        {
            WriteEntry(ref listing, AfterDotDot, handles.ParentOf(number, directory), ".."u8);
        }
        if (!listing.Full)
        {
            directories.Visit(directory, Math.Max(cookie, AfterDotDot + 1), ref listing, WriteNamed);
        }
        if (!listing.Full && listing.Body.Length > 0)
        {
            WireWriter last = listing.Body.Truncated(listing.LastEntryStart);
            last.U64(FileLimits.EndCookie);
        }
        body = listing.Body;
    }

    private static readonly EntryVisitor<Listing> WriteNamed = static (ref Listing listing, ulong key, uint inode,
        scoped ReadOnlySpan<byte> name) =>
    {
        if (key != listing.LastKey)
        {
            listing.LastKey = key;
            listing.LastKeyStart = listing.Body.Length;
        }
        WriteEntry(ref listing, key + 1, inode, name);
        if (listing.Full && listing.LastKeyStart > 0 && listing.LastKeyStart < listing.Body.Length)
        {
            // The next reply starts with this key, and gets all its entries.
            listing.Body = listing.Body.Truncated(listing.LastKeyStart);
        }
        return !listing.Full;
    };

    private static void WriteEntry(ref Listing listing, ulong nextCookie, uint inode, scoped ReadOnlySpan<byte> name)
    {
        int size = sizeof(ulong) + FileAttributes.WireBytes + sizeof(ushort) + name.Length;
        if (listing.Body.Length + size > listing.Limit)
        {
            listing.Full = true;
            return;
        }
        listing.LastEntryStart = listing.Body.Length;
        listing.Body.U64(nextCookie);
        listing.Volume.WriteAttributes(inode, ref listing.Body);
        listing.Body.Name(name);
    }
}
