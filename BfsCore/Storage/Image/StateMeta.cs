using System.Buffers.Binary;
using System.Security.Cryptography;
using BfsCore.State;

namespace BfsCore.Storage.Image;

/// <summary>The content of state.meta, which describes the image.</summary>
/// <param name="Pages">The capacity in pages of 4 KB.</param>
/// <param name="Checkpoint">The checkpoint that the image holds.</param>
/// <param name="Root">Its root digest.</param>
/// <param name="CleanStop">The process stopped cleanly after this save and executed nothing in between.</param>
/// <param name="Used">
/// The checkpoint is zero from this page on. Anything that the image holds there is left from an interrupted save.
/// </param>
/// <param name="Cluster">The cluster that it belongs to; zero if unknown.</param>
internal readonly record struct StateMeta(
    long Pages, SeqNum Checkpoint, Digest Root, bool CleanStop, long Used, Digest Cluster = default)
{
    public const int SizeBytes = 136;

    /// <summary>The size of the latest version.</summary>
    public const int MaxBytes = 152;

    /// <summary>Only read: format 4 and eight zeros, with which release 1.1.0 marked bulk data in the image.</summary>
    public const int FormatWithBulkData = 5;

    private const ulong Magic = 0x4554_4154_5353_4642; // "BFSSTATE"
    private const int ClusterOffset = 64;
    private const int UsedOffset = 96;
    private const int GrownFromOffset = 104;
    private const int ChecksumBytes = 32;
    private const uint CleanStopFlag = 1;

    /// <summary>Earlier releases take it for damage, and so do not trust the image either.</summary>
    private const uint PartialFlag = 2;
    private const int FormatWithCluster = 2;
    private const int FormatWithUsed = 3;
    private const int FormatWithGrowth = 4;

    /// <summary>The size of each format version, from 1. The version covers all files of a state.</summary>
    private static readonly int[] SizesBytes = [96, 128, SizeBytes, 144, MaxBytes];

    /// <summary>The latest version that this build reads.</summary>
    public static int Version => SizesBytes.Length;

    /// <summary>The capacity that the cluster file gives. It fixes the depths in the partition tree.</summary>
    public long FoundingPages => GrownFrom == 0 ? Pages : GrownFrom;

    public TreeLayout Layout => new(Pages, FoundingPages);

    /// <summary>
    /// A state transfer has replaced part of <see cref="Checkpoint"/>, so the image is of no checkpoint.
    /// <see cref="Root"/> describes what it holds.
    /// </summary>
    public bool IsPartial { get; init; }

    /// <summary>Zero unless the state has grown.</summary>
    private long GrownFrom { get; init; }

    private uint Flags => this switch
    {
        { IsPartial: true } => PartialFlag,
        { CleanStop: true } => CleanStopFlag,
        _ => 0,
    };

    public static StateMeta OfUnknownContent(TreeLayout layout) =>
        new StateMeta(layout.Pages, default, default, CleanStop: false, Used: layout.Pages).In(layout);

    /// <summary>The same content in files of another capacity.</summary>
    public StateMeta In(TreeLayout layout) =>
        this with { Pages = layout.Pages, GrownFrom = layout.Pages == layout.FoundingPages ? 0 : layout.FoundingPages };

    /// <summary>Earlier releases can read it until the state has grown.</summary>
    public byte[] Encode()
    {
        int format = GrownFrom == 0 ? FormatWithUsed : FormatWithGrowth;
        var bytes = new byte[SizesBytes[format - 1]];
        BinaryPrimitives.WriteUInt64LittleEndian(bytes, Magic);
        BinaryPrimitives.WriteUInt32LittleEndian(bytes.AsSpan(8), (uint)format);
        BinaryPrimitives.WriteUInt32LittleEndian(bytes.AsSpan(12), Flags);
        BinaryPrimitives.WriteInt64LittleEndian(bytes.AsSpan(16), Pages);
        BinaryPrimitives.WriteInt64LittleEndian(bytes.AsSpan(24), Checkpoint.Value);
        Root.Write(bytes.AsSpan(32));
        Cluster.Write(bytes.AsSpan(ClusterOffset));
        BinaryPrimitives.WriteInt64LittleEndian(bytes.AsSpan(UsedOffset), Used);
        if (format >= FormatWithGrowth)
        {
            BinaryPrimitives.WriteInt64LittleEndian(bytes.AsSpan(GrownFromOffset), GrownFrom);
        }
        SHA256.HashData(bytes.AsSpan(..^ChecksumBytes), bytes.AsSpan(^ChecksumBytes));
        return bytes;
    }

    /// <summary>
    /// The version of intact metadata; zero if it is damaged. Every version starts with magic and version, and ends
    /// with the checksum.
    /// </summary>
    public static uint VersionOf(ReadOnlySpan<byte> bytes)
    {
        if (bytes.Length < 12 + ChecksumBytes || BinaryPrimitives.ReadUInt64LittleEndian(bytes) != Magic)
        {
            return 0;
        }
        return SHA256.HashData(bytes[..^ChecksumBytes]).AsSpan().SequenceEqual(bytes[^ChecksumBytes..])
            ? BinaryPrimitives.ReadUInt32LittleEndian(bytes[8..]) : 0;
    }

    /// <summary>Null if the bytes are not metadata that this build understands.</summary>
    public static StateMeta? Decode(ReadOnlySpan<byte> bytes)
    {
        int format = Array.IndexOf(SizesBytes, bytes.Length) + 1;
        if (format == 0 || VersionOf(bytes) != format)
        {
            return null;
        }
        uint flags = BinaryPrimitives.ReadUInt32LittleEndian(bytes[12..]);
        long pages = BinaryPrimitives.ReadInt64LittleEndian(bytes[16..]);
        long checkpoint = BinaryPrimitives.ReadInt64LittleEndian(bytes[24..]);
        Digest cluster = format >= FormatWithCluster ? Digest.Read(bytes[ClusterOffset..]) : default;
        long used = format >= FormatWithUsed ? BinaryPrimitives.ReadInt64LittleEndian(bytes[UsedOffset..]) : pages;
        long from = format >= FormatWithGrowth ? BinaryPrimitives.ReadInt64LittleEndian(bytes[GrownFromOffset..]) : 0;
        bool valid = flags <= PartialFlag && pages >= 1 && checkpoint >= 0 && used >= 0 && used <= pages
            && (format < FormatWithGrowth || (format == FormatWithBulkData && from == 0)
                || (from >= 1 && from < pages && pages <= TreeLayout.MaxPages));
        var meta = new StateMeta(pages, new SeqNum(checkpoint), Digest.Read(bytes[32..]), flags == CleanStopFlag,
            used, cluster);
        return valid ? meta with { GrownFrom = from, IsPartial = flags == PartialFlag } : null;
    }
}
