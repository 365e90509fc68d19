using System.Formats.Tar;
using System.Text;
using System.Text.Unicode;
using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Storage;
using static System.FormattableString;

namespace BfsReplica.Offline.Rescue;

/// <summary>Writes entries as a tar archive, with GNU tar's records for attributes, ACLs and holes.</summary>
/// <param name="output">Null only measures the archive, and reads no file's data.</param>
/// <param name="onWritten">Is told the bytes of each write.</param>
internal sealed class DriveArchive(IArchiveOutput? output, Action<int> onWritten)
{
    /// <summary>Smaller holes are written as zeros, because not every reader knows sparse members.</summary>
    private const long MinHoleBytes = 1 << 20;

    private const uint GroupAndOthers = 0b000_111_111;

    private readonly PaxWriter _tar = new(output, onWritten);
    private long _sparseFiles;

    /// <summary>Needed unless the archive is only measured.</summary>
    public ContentReader? Content { get; init; }

    /// <summary>Is told what the entry that was just written lacks.</summary>
    public Action<string>? Incomplete { get; init; }

    /// <summary>The sockets that were left out: tar has no type for them.</summary>
    public long Sockets { get; private set; }

    public long SizeBytes => _tar.WrittenBytes;

    public void Write(IEnumerable<DriveEntry> entries)
    {
        foreach (DriveEntry entry in entries)
        {
            if (TypeOf(entry) is { } type)
            {
                Write(entry, type);
            }
            else
            {
                Sockets++;
            }
        }
        _tar.End();
    }

    private static TarEntryType? TypeOf(DriveEntry entry) => (entry.Inode.Mode & ModeBits.TypeMask) switch
    {
        ModeBits.Socket => null,
        _ when entry.LinkTo is not null => TarEntryType.HardLink,
        ModeBits.Directory => TarEntryType.Directory,
        ModeBits.Symlink => TarEntryType.SymbolicLink,
        ModeBits.CharDevice => TarEntryType.CharacterDevice,
        ModeBits.BlockDevice => TarEntryType.BlockDevice,
        ModeBits.Fifo => TarEntryType.Fifo,
        _ => TarEntryType.RegularFile,
    };

    private void Write(DriveEntry entry, TarEntryType type)
    {
        Inode inode = entry.Inode;
        byte[] path = [.. "./"u8, .. entry.Path, .. inode.IsDirectory && entry.Path.Length > 0 ? "/"u8 : []];
        string? acl = AclText(entry, Acl.AccessName);
        // With an ACL, the group's bits are its mask. If the ACL is lost, they would let in those whom it kept out.
        uint mode = inode.Mode & ModeBits.Permissions & (inode.HasAcl && acl is null ? ~GroupAndOthers : uint.MaxValue);
        byte[] target = inode.IsSymlink ? entry.Content! : [];
        var header = new PaxHeader(type, path, mode, inode.Uid, inode.Gid, inode.MtimeNanos)
        {
            Link = entry.LinkTo is { } first ? [.. "./"u8, .. first] : target,
            // Linux's encoding of device numbers in 32 bits.
            Device = inode.IsDevice
                ? ((inode.Rdev >> 8) & 0xfff, (inode.Rdev & 0xff) | ((inode.Rdev >> 12) & 0xfff00)) : default,
        };
        header.AddTime("atime", inode.AtimeNanos);
        foreach ((byte[] name, byte[] value) in entry.Xattrs)
        {
            header.Records.Add(([.. "SCHILY.xattr."u8, .. name.SelectMany(Escape)], value));
        }
        // bsdtar, and GNU tar with --acls, ignore ACLs among the attributes.
        if (acl is not null)
        {
            header.Add("SCHILY.acl.access", acl);
        }
        if (AclText(entry, Acl.DefaultName) is { } inherited)
        {
            header.Add("SCHILY.acl.default", inherited);
        }
        if (type == TarEntryType.RegularFile)
        {
            long missingBefore = Content?.Chunks.MissingBytes ?? 0;
            WriteFile(header, entry);
            if (Content?.Chunks.MissingBytes - missingBefore is > 0 and var missing)
            {
                Incomplete?.Invoke($"{missing} bytes were written as zeros: too few intact fragments were found"
                    + (entry.IsDamaged ? "" : ". They went while it was written, so it has its usual name"));
            }
        }
        else
        {
            _tar.Begin(header);
        }
    }

    /// <returns>Null if the entry has no such ACL, or a damaged one.</returns>
    private static string? AclText(DriveEntry entry, ReadOnlySpan<byte> wanted)
    {
        foreach ((byte[] name, byte[] value) in entry.Xattrs)
        {
            if (wanted.SequenceEqual(name) && Acl.IsValid(value) && !new Acl(value).IsEmpty)
            {
                return new Acl(value).ToText();
            }
        }
        return null;
    }

    private static byte[] Escape(byte character) =>
        character is (byte)'=' or (byte)'%' or 0 ? Encoding.ASCII.GetBytes($"%{character:X2}") : [character];

    private void WriteFile(PaxHeader header, DriveEntry file)
    {
        long size = file.SizeBytes;
        if (size - FilePart.AllOf(file).Sum(part => part.BytesIn(file)) >= MinHoleBytes)
        {
            WriteSparse(header, file);
            return;
        }
        _tar.Begin(header with { Size = size });
        if (file.Content is { } inline)
        {
            ContentReader.Decode(file, index: 0, inline, _tar.Write);
            return;
        }
        WriteRegions(file, [new Region(0, size)]);
    }

    /// <summary>GNU's format 1.0: the content is a list of offsets and lengths, followed by those regions.</summary>
    private void WriteSparse(PaxHeader header, DriveEntry file)
    {
        long mapBytes = MapOf(file).Sum(line => (long)line.Length);
        long padding = -mapBytes & (PaxWriter.BlockBytes - 1);
        if (!Utf8.IsValid(header.Path))
        {
            header.Add("hdrcharset", "BINARY");
        }
        header.Add("GNU.sparse.major", 1);
        header.Add("GNU.sparse.minor", 0);
        header.Add("GNU.sparse.name", header.Path);
        header.Add("GNU.sparse.realsize", file.SizeBytes);
        _tar.Begin(header with
        {
            // A reader that does not know the format must not take the list for the file.
            Path = Encoding.ASCII.GetBytes(Invariant($"./GNUSparseFile.0/{_sparseFiles++}")),
            Size = mapBytes + padding + RegionsOf(file).Sum(region => region.Bytes),
        });
        foreach (string line in MapOf(file))
        {
            _tar.Write(Encoding.ASCII.GetBytes(line));
        }
        _tar.WriteZeros(padding);
        WriteRegions(file, RegionsOf(file));
    }

    private static IEnumerable<string> MapOf(DriveEntry file) => RegionsOf(file)
        .Select(region => Invariant($"{region.Start}\n{region.Bytes}\n"))
        .Prepend(Invariant($"{RegionsOf(file).LongCount() + 1}\n")).Append(Invariant($"{file.SizeBytes}\n0\n"));

    /// <summary>
    /// Covers a file's parts with whole blocks of the archive, which decrypted parts are not. GNU tar expects each
    /// region to begin a block, and other readers expect it right after the last one.
    /// </summary>
    private static IEnumerable<Region> RegionsOf(DriveEntry file)
    {
        const long Mask = PaxWriter.BlockBytes - 1;
        Region open = default;
        foreach (FilePart part in FilePart.AllOf(file))
        {
            long start = part.StartIn(file) & ~Mask;
            long end = Math.Min((part.StartIn(file) + part.BytesIn(file) + Mask) & ~Mask, file.SizeBytes);
            if (start > open.End && open.Bytes > 0)
            {
                yield return open;
            }
            open = new Region(start > open.End ? start : open.Start, end);
        }
        if (open.Bytes > 0)
        {
            yield return open;
        }
    }

    /// <summary>Writes the parts in each region, and zeros around them.</summary>
    private void WriteRegions(DriveEntry file, IEnumerable<Region> regions)
    {
        using IEnumerator<FilePart> parts = FilePart.AllOf(file).GetEnumerator();
        bool hasPart = parts.MoveNext();
        foreach (Region region in regions)
        {
            long position = region.Start;
            for (; hasPart && parts.Current.StartIn(file) < region.End; hasPart = parts.MoveNext())
            {
                FilePart part = parts.Current;
                _tar.WriteZeros(part.StartIn(file) - position);
                if (Content is null)
                {
                    _tar.WriteZeros(part.BytesIn(file));
                }
                else
                {
                    Content.Read(file, part, _tar.Write);
                }
                position = part.StartIn(file) + part.BytesIn(file);
            }
            _tar.WriteZeros(region.End - position);
        }
    }

    /// <summary>A range of a file that the archive stores.</summary>
    private readonly record struct Region(long Start, long End)
    {
        public long Bytes => End - Start;
    }
}
