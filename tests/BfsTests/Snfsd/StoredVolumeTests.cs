using System.IO.Compression;
using BfsDrive.Protocol;
using BfsReplica.FileService.Diagnostics;
using BfsReplica.FileService.Operations;
using FileAttributes = BfsDrive.Protocol.FileAttributes;

namespace BfsTests.Snfsd;

/// <summary>Drives that earlier releases left open whole, and take all that this one can do.</summary>
public sealed class StoredVolumeTests
{
    private const int SizeBytes = 1 << 20;
    private static readonly FileHandle Root = FileHandle.Root;

    /// <summary>
    /// Of the first release with clusters of format 2: files of each kind, one that is held open without a name, and a
    /// delegation that another client has asked for.
    /// </summary>
    private static byte[] Format2()
    {
        string path = Path.Combine(Repository.Root, "tests/BfsTests/Snfsd/Stored/format2.gz");
        using var content = new GZipStream(File.OpenRead(path), CompressionMode.Decompress);
        byte[] stored = new byte[SizeBytes];
        content.ReadExactly(stored);
        return stored;
    }

    [Fact]
    public void A_drive_of_format_2_is_opened_as_it_is()
    {
        byte[] stored = Format2();
        using var volume = new TestVolume(SizeBytes, stored: stored);
        Assert.Equal(stored, volume.Pages.Window(0, SizeBytes).Read(0, SizeBytes).ToArray());
        Assert.Empty(ConsistencyCheck.Run(volume.Service));
        FileHandle directory = volume.Lookup(Root, "directory").Handle;
        FileHandle large = volume.Lookup(directory, "large").Handle;
        Assert.Equal(TestVolume.Bytes("small content"),
            volume.Open(volume.Lookup(Root, "second name").Handle, 100).Content);
        Assert.Equal(Enumerable.Range(0, 60_000).Select(i => (byte)(i * 7)), volume.Read(large, 0, 60_000).Body);
        Assert.Equal([0, 1, 2, 3], volume.Read(large, 99_999, 100).Body);
        Assert.Equal(TestVolume.Bytes("directory/small"), volume.Readlink(volume.Lookup(Root, "link").Handle).Body);
        Assert.Equal(43 + 2, volume.ListAll(Root).Count);
    }

    [Fact]
    public void A_drive_of_format_2_supports_later_features()
    {
        using var volume = new TestVolume(SizeBytes, stored: Format2());
        FileHandle directory = volume.Lookup(Root, "directory").Handle;
        FileHandle small = volume.Lookup(directory, "small").Handle;
        FileAttributes before = volume.GetAttr(small).Attributes();
        // The client that had the delegation is gone; the other one did not wait, and has files open.
        volume.NextTime += 3_000_000_000;
        volume.Client = 1;
        for (int i = 0; i < 2 * DelegationWire.SilenceSeconds && volume.Recall().Status == Errno.EDELEGATED; i++)
        {
            volume.NextTime += RecallDeadline.MaxPollGapNanos;
        }
        Assert.Equal(Errno.Ok, volume.Recall().Status);
        Assert.Equal(Errno.Ok, volume.ReclaimOrphans().Status);
        Assert.Equal(Errno.Ok, volume.KeepOpen(small).Status);
        volume.Client = 0;
        Assert.Equal(Errno.Ok, volume.ReclaimOrphans().Status);
        volume.Unlink(Root, "second name");
        volume.Unlink(directory, "small");
        Assert.Equal(before with { Nlink = 0, CtimeNanos = 0 },
            volume.GetAttr(small).Attributes() with { CtimeNanos = 0 });
        Assert.Empty(ConsistencyCheck.Run(volume.Service));
    }
}
