using BfsDrive.Protocol;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Operations;

/// <summary>Encodes what many results have in common.</summary>
internal static class Results
{
    /// <summary>A result is an <see cref="Errno"/>, followed by a body on success.</summary>
    public const int StatusBytes = 4;

    public static void WriteAttributes(this Volume volume, uint number, ref WireWriter body) =>
        body.Attributes(AttributesOf(volume, number, volume.GetInode(number)));

    /// <summary>Ends a successful operation with a file's attributes.</summary>
    public static Errno WithAttributes(this Volume volume, uint number, ref WireWriter body)
    {
        volume.WriteAttributes(number, ref body);
        return Errno.Ok;
    }

    /// <summary>The attributes of the directory that lists the snapshots. It changes whenever that list does.</summary>
    public static Errno WithSnapshotsDirectory(this Volume volume, ref WireWriter body)
    {
        ref readonly SnapshotState state = ref volume.Super.Snapshots;
        var attributes = new FileAttributes
        {
            Handle = SnapshotWire.Directory,
            AtimeNanos = state.ChangedNanos,
            MtimeNanos = state.ChangedNanos,
            CtimeNanos = state.ChangedNanos,
            Mode = ModeBits.Directory | 0x16d,
            Nlink = 2 + state.Readable,
        };
        attributes.SetNames(state.Readable);
        body.Attributes(attributes);
        return Errno.Ok;
    }

    private static FileAttributes AttributesOf(Volume volume, uint number, in Inode inode)
    {
        var attributes = new FileAttributes
        {
            Handle = volume.HandleOf(number, inode),
            SizeBytes = inode.Size,
            Blocks512 = inode.AllBlocks * (Volume.BlockBytes / 512),
            AtimeNanos = inode.AtimeNanos,
            MtimeNanos = inode.MtimeNanos,
            CtimeNanos = inode.CtimeNanos,
            CtimeShiftNanos = volume.Super.Clock.ShiftAt(inode.CtimeNanos),
            BtimeNanos = inode.BtimeNanos,
            Mode = inode.Mode,
            Tree = volume.SnapshotId == 0 ? inode.Tree : default,
            Nlink = inode.Nlink,
            Uid = inode.Uid,
            Gid = inode.Gid,
            Rdev = inode.IsDevice ? inode.Rdev : 0,
            Flags = FlagsOf(inode),
        };
        if (inode.IsEncrypted)
        {
            attributes.Encryption = inode.Encryption;
        }
        if (inode.IsDirectory)
        {
            attributes.SetNames(inode.Entries);
        }
        if (volume.SnapshotId != 0 && number == FileHandle.Root.Inode && volume.Has(Feature.SnapshotDates))
        {
            attributes.MtimeNanos = volume.SnapshotClockNanos;
        }
        return attributes;
    }

    private static AttributeFlags FlagsOf(in Inode inode)
    {
        AttributeFlags flags = 0;
        if (inode.HasXattrs)
        {
            flags |= AttributeFlags.HasExtended;
        }
        if (inode.HasAcl)
        {
            flags |= AttributeFlags.HasAccessList;
        }
        if (inode.HasDefaultAcl)
        {
            flags |= AttributeFlags.HasDefaultList;
        }
        if (inode.HasCapabilities)
        {
            flags |= AttributeFlags.HasCapabilities;
        }
        if (inode.HasChunks)
        {
            flags |= AttributeFlags.HasChunks;
        }
        return flags | ProtectionOf(inode.Flags);
    }

    public static AttributeFlags ProtectionOf(InodeFlags inode)
    {
        AttributeFlags flags = 0;
        if ((inode & InodeFlags.Immutable) != 0)
        {
            flags |= AttributeFlags.IsImmutable;
        }
        if ((inode & InodeFlags.AppendOnly) != 0)
        {
            flags |= AttributeFlags.IsAppendOnly;
        }
        return flags;
    }
}
