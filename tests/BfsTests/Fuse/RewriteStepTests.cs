using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;
using static BfsTests.Fuse.ChunkedDrive;

namespace BfsTests.Fuse;

/// <summary>The mount's side of "bfs rewrite".</summary>
public sealed class RewriteStepTests
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Each_layout_is_reached_once_and_keeps_content_holes_and_the_modification_time(bool delegates)
    {
        using ChunkedDrive chunked = new(Pages, delegates);
        byte[] data = [.. Data(MiB), .. new byte[2 * MiB], .. Data(100 * KiB, seed: 1)];
        OpenFile file = chunked.Save("file", data[..MiB]);
        chunked.Write(file, 3 * MiB, data.AsSpan(3 * MiB));
        long mtimeNanos = chunked.Writer.Stat(file.Handle).MtimeNanos;
        Assert.Equal(Errno.EOPNOTSUPP, Begin(chunked, file).Error);
        foreach (int layout in (int[])[Coded, Copies])
        {
            chunked.Drive.DataFragments = layout;
            Assert.Equal(MiB + (100 * KiB), Rewrite(chunked, file));
            Assert.Equal(0, Rewrite(chunked, file));
            chunked.AssertChunks(file, MiB, 0, 0, 100 * KiB);
            chunked.AssertStored(file, data);
        }
        Assert.Equal(mtimeNanos, chunked.Writer.Stat(file.Handle).MtimeNanos);
    }

    [Theory]
    [InlineData(false, false)]
    [InlineData(false, true)]
    [InlineData(true, false)]
    [InlineData(true, true)]
    public void A_write_during_the_upload_is_not_undone(bool delegates, bool isOfOtherMount)
    {
        using ChunkedDrive chunked = new(Pages, delegates);
        byte[] data = Data(MiB);
        OpenFile file = chunked.Save("file", data);
        TimedMount writer = isOfOtherMount ? chunked.Mount(delegates) : chunked.Writer;
        OpenFile written = writer.Open(file.Handle);
        chunked.Drive.DataFragments = Coded;
        Assert.Equal(Coded, Begin(chunked, file).Value);
        chunked.Stores.Silent = 4;
        ValueTask<Outcome<RewriteStep>> step = chunked.Writer.Files.RewriteAsync(file, 0, call: null);
        chunked.Drive.Idle(0.05);
        Assert.Equal(Errno.Ok, writer.Write(written, 7, "new"));
        "new"u8.CopyTo(data.AsSpan(7));
        chunked.Stores.Silent = 0;
        Assert.Equal(Errno.EBUSY, chunked.Drive.Wait(step).Error);
        chunked.AssertStored(file, data);
        Assert.Equal(MiB, Rewrite(chunked, file));
        Assert.Equal(data, chunked.Read(writer, written, 0, MiB));
    }

    [Fact]
    public void A_write_that_a_power_failure_undoes_during_the_upload_does_not_return()
    {
        using ChunkedDrive chunked = new(Pages);
        byte[] data = Data(MiB);
        OpenFile file = chunked.Save("file", data);
        TestDrive drive = chunked.Drive;
        drive.DataFragments = Coded;
        Assert.Equal(Coded, Begin(chunked, file).Value);
        drive.Execute(from: null, [], readOnly: false, durable: true);
        drive.Own.Log.Clear();
        // The step has read the change time by then, but no content.
        drive.Own.Executing = () =>
        {
            if (drive.Own.Log.Contains(FileOp.Seek))
            {
                drive.Own.Executing = null;
                drive.Other.Succeed(Ops.Write(file.Handle, 7, [.. "new"u8]));
            }
        };
        chunked.Stores.Silent = 4;
        ValueTask<Outcome<RewriteStep>> step = chunked.Writer.Files.RewriteAsync(file, 0, call: null);
        drive.Idle(0.05);
        drive.LosePower();
        chunked.Stores.Silent = 0;
        Assert.Equal(Errno.EBUSY, drive.Wait(step).Error);
        chunked.AssertStored(file, data);
    }

    [Fact]
    public void A_truncated_chunk_gives_its_space_back()
    {
        using ChunkedDrive chunked = new();
        byte[] data = Data(MiB);
        OpenFile file = chunked.Save("file", data);
        AttributeChange truncation = new() { Mask = SetAttrMask.Size, SizeBytes = 8 * KiB };
        Assert.Equal(Errno.Ok,
            chunked.Drive.Wait(chunked.Writer.Files.SetAttrAsync(LoopMount.Root, file.Handle, truncation)).Error);
        Assert.Equal(8 * KiB, Rewrite(chunked, file));
        Assert.Equal(0, Rewrite(chunked, file));
        Assert.Equal(16ul, chunked.Writer.Stat(file.Handle).Blocks512);
        chunked.AssertStored(file, data.AsSpan(0, 8 * KiB));
    }

    [Fact]
    public void Another_users_file_and_a_read_only_mount_are_refused()
    {
        using ChunkedDrive chunked = new(Pages);
        OpenFile file = chunked.Save("file", Data(MiB));
        chunked.Drive.DataFragments = Coded;
        Assert.Equal(Coded, Begin(chunked, file).Value);
        OpenFile others =
            chunked.Drive.Wait(chunked.Writer.Files.OpenAsync(new Caller(5, 5), file.Handle, OpenMode.Read)).Value;
        Assert.Equal(Errno.EPERM, chunked.Drive.Wait(chunked.Writer.Files.RewriteAsync(others, 0, call: null)).Error);
        TimedMount readOnly = chunked.Mount(adjust: options => options with { IsReadOnly = true });
        Assert.Equal(Errno.EROFS,
            chunked.Drive.Wait(readOnly.Files.RewriteAsync(readOnly.Open(file.Handle), 0, call: null)).Error);
        Assert.Equal(0, chunked.Stores.Stores);
    }

    [Fact]
    public void Many_rewrites_leave_the_mount_no_reservation_that_has_ended()
    {
        using ChunkedDrive chunked = new();
        OpenFile file = chunked.Save("first", Data(KiB));
        for (int i = 0; i < 200; i++)
        {
            Assert.Equal(Coded, Begin(chunked, file).Value);
        }
        chunked.AssertChunks(chunked.Save("second", Data(MiB)), MiB);
    }

    private static Outcome<int> Begin(ChunkedDrive chunked, OpenFile file) =>
        chunked.Drive.Wait(chunked.Writer.Files.BeginRewriteAsync(file.Handle));

    /// <returns>The bytes that were stored again.</returns>
    private static int Rewrite(ChunkedDrive chunked, OpenFile file)
    {
        Assert.Equal(Errno.Ok, Begin(chunked, file).Error);
        int bytes = 0;
        for (ulong offset = 0; offset != RewriteStep.End;)
        {
            Outcome<RewriteStep> step = chunked.Drive.Wait(chunked.Writer.Files.RewriteAsync(file, offset, call: null));
            Assert.Equal(Errno.Ok, step.Error);
            (offset, bytes) = (step.Value.Next, bytes + step.Value.Bytes);
        }
        return bytes;
    }
}
