using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;
using Attributes = BfsDrive.Protocol.FileAttributes;

namespace BfsTests.Fuse;

/// <summary>The data that an Open returns for a small file: what it saves, and when it must not be used.</summary>
public class OpenContentTests
{
    private const int Most = DataCache.MaxFileBytes;

    [Theory]
    [InlineData(1)]
    [InlineData(5000)]
    [InlineData(Most)]
    public void Reads_after_an_open_need_no_request(int bytes)
    {
        using LoopMount fixture = new();
        FileHandle file = NewFile(fixture, bytes);
        OpenFile opened = Open(fixture, file);
        Assert.Equal(FileOp.Open, fixture.Client.Log[^1]);
        fixture.Client.Log.Clear();
        byte[] read = new byte[Most];
        int half = bytes / 2;
        Assert.Equal(half, Read(fixture, opened, 0, read.AsMemory(0, half)));
        Assert.Equal(0, Read(fixture, opened, (ulong)bytes, new byte[10]));
        Assert.Equal(bytes - half, Read(fixture, opened, (ulong)half, read.AsMemory(half)));
        Assert.Equal(Pattern(bytes), read[..bytes]);
        Assert.Equal(bytes, Read(fixture, opened, 0, read));
        Assert.Empty(fixture.Client.Log);
    }

    [Theory]
    [InlineData(0, 0)]
    [InlineData(Most + 1, 1)]
    public void Larger_files_are_read_from_the_replicas(int bytes, int asked)
    {
        using LoopMount fixture = new();
        FileHandle file = NewFile(fixture, bytes);
        OpenFile opened = Open(fixture, file);
        Assert.Equal((ulong)bytes, opened.Attributes.SizeBytes);
        fixture.Client.Log.Clear();
        Assert.Equal(Math.Min(bytes, 100), Read(fixture, opened, 0, new byte[100]));
        Assert.Equal(Enumerable.Repeat(FileOp.Read, asked), fixture.Client.Log);
    }

    [Theory]
    [InlineData(OpenMode.Write)]
    [InlineData(OpenMode.ReadWrite | OpenMode.Truncate)]
    internal void An_open_that_will_not_read_fetches_no_data(OpenMode mode)
    {
        using LoopMount fixture = new();
        FileHandle file = NewFile(fixture, 100);
        Open(fixture, file, mode);
        Assert.DoesNotContain(FileOp.Open, fixture.Client.Log);
    }

    [Theory]
    [InlineData(true, 1_000_000)]
    [InlineData(false, 0)]
    public void Mounts_that_keep_nothing_ask_for_no_content(bool strict, long attributeMicros)
    {
        using LoopMount fixture = new(strict, attributeMicros: attributeMicros);
        Open(fixture, NewFile(fixture, 100));
        Assert.DoesNotContain(FileOp.Open, fixture.Client.Log);
    }

    [Fact]
    public void Content_is_not_used_long_after_the_opening()
    {
        using LoopMount fixture = new(attributeMicros: 5_000);
        FileHandle file = NewFile(fixture, 100);
        OpenFile opened = Open(fixture, file);
        fixture.Drive.ChangeElsewhere(file, Pattern(50));
        fixture.Turn(afterMicros: 10_000);
        Assert.Equal(50, Read(fixture, opened, 0, new byte[200]));
    }

    [Fact]
    public void Own_writes_and_truncations_are_read_back()
    {
        using LoopMount fixture = new();
        FileHandle file = NewFile(fixture, 100);
        OpenFile reader = Open(fixture, file);
        OpenFile writer = Open(fixture, file, OpenMode.Write);
        byte[] read = new byte[200];
        fixture.Wait(fixture.Files.WriteAsync(writer, 50, Pattern(100), true));
        Assert.Equal(150, Read(fixture, reader, 0, read));
        Assert.Equal(Pattern(100), read[50..150]);
        reader = Open(fixture, file, OpenMode.ReadWrite);
        AttributeChange cut = new(SetAttrMask.Size, 0, 0, 0, 10, 0, 0);
        fixture.Wait(fixture.Files.SetAttrAsync(LoopMount.Root, file, cut));
        Assert.Equal(10, Read(fixture, reader, 0, read));
        fixture.Wait(fixture.Files.WriteAsync(reader, 0, "mine"u8, true));
        Assert.Equal(10, Read(fixture, reader, 0, read));
        Assert.Equal("mine"u8.ToArray(), read[..4]);
    }

    [Theory]
    [InlineData(false, false)]
    [InlineData(false, true)]
    [InlineData(true, false)]
    [InlineData(true, true)]
    public void A_write_in_flight_during_the_open_is_read_back(bool secondFirst, bool lateFirst)
    {
        using LoopMount fixture = new();
        FileHandle file = NewFile(fixture, 100);
        OpenFile writer = Open(fixture, file, OpenMode.Write);
        fixture.Invoker.Held = true;
        Task<Outcome<OpenFile>> opened = fixture.Files.OpenAsync(LoopMount.Root, file, OpenMode.Read
            | OpenMode.WithContent).AsTask();
        _ = fixture.Files.WriteAsync(writer, 0, "mine"u8, true);
        fixture.Invoker.ExecuteBoth(secondFirst, lateFirst);
        byte[] read = new byte[200];
        Assert.Equal(100, Read(fixture, fixture.Wait(opened).Value, 0, read));
        Assert.Equal("mine"u8.ToArray(), read[..4]);
    }

    [Theory]
    [InlineData(false, false)]
    [InlineData(false, true)]
    [InlineData(true, false)]
    [InlineData(true, true)]
    public void A_truncation_in_flight_during_the_open_is_seen(bool secondFirst, bool lateFirst)
    {
        using LoopMount fixture = new();
        FileHandle file = NewFile(fixture, 100);
        fixture.Invoker.Held = true;
        AttributeChange cut = new(SetAttrMask.Size, 0, 0, 0, 10, 0, 0);
        Task<Outcome<Attributes>> truncated = fixture.Files.SetAttrAsync(LoopMount.Root, file, cut).AsTask();
        Task<Outcome<OpenFile>> opened = fixture.Files.OpenAsync(LoopMount.Root, file, OpenMode.Read
            | OpenMode.WithContent).AsTask();
        fixture.Invoker.ExecuteBoth(secondFirst, lateFirst);
        Assert.Equal(10ul, fixture.Wait(truncated).Value.SizeBytes);
        Assert.Equal(10, Read(fixture, fixture.Wait(opened).Value, 0, new byte[200]));
    }

    [Fact]
    public void A_truncation_that_times_out_invalidates_the_data()
    {
        using LoopMount fixture = new(timeoutMicros: 20_000);
        FileHandle file = NewFile(fixture, 100);
        OpenFile opened = Open(fixture, file);
        fixture.Invoker.Held = true;
        AttributeChange cut = new(SetAttrMask.Size, 0, 0, 0, 10, 0, 0);
        var truncating = fixture.Files.SetAttrAsync(LoopMount.Root, file, cut);
        Assert.Equal(Errno.EIO, fixture.Wait(truncating).Error);
        fixture.Invoker.ExecuteAll();
        fixture.Invoker.Held = false;
        Assert.Equal(10, Read(fixture, opened, 0, new byte[200]));
    }

    [Fact]
    public void A_new_open_shows_another_mount_s_changes_to_older_opens_too()
    {
        using LoopMount fixture = new();
        FileHandle file = NewFile(fixture, 100);
        OpenFile older = Open(fixture, file);
        fixture.Drive.ChangeElsewhere(file, Pattern(77));
        OpenFile newer = Open(fixture, file);
        Assert.Equal(77ul, newer.Attributes.SizeBytes);
        // The kernel keeps what it reads through either for the pages of both.
        Assert.Equal(77, Read(fixture, older, 0, new byte[200]));
        Assert.Equal(77, Read(fixture, newer, 0, new byte[200]));
    }

    [Fact]
    public void Attributes_that_tell_of_a_change_end_the_use_of_content()
    {
        using LoopMount fixture = new();
        FileHandle file = NewFile(fixture, 100);
        OpenFile opened = Open(fixture, file);
        fixture.Drive.ChangeElsewhere(file, Pattern(77));
        fixture.Wait(fixture.Files.LookupAsync(LoopMount.Root, FileHandle.Root, "a"u8));
        Assert.Equal(77, Read(fixture, opened, 0, new byte[200]));
    }

    [Fact]
    public void Contents_take_bounded_memory()
    {
        using LoopMount fixture = new(maxDataBytes: 10 * 100);
        OpenFile[] opened = [.. Enumerable.Range(0, 20).Select(i => Open(fixture, NewFile(fixture, 100, $"{i}")))];
        fixture.Client.Log.Clear();
        Assert.All(opened, f => Assert.Equal(100, Read(fixture, f, 0, new byte[200])));
        Assert.Equal(10, fixture.Client.Log.Count(o => o == FileOp.Read));
        Assert.All(opened, fixture.Files.Release);
        Assert.Equal(0, fixture.Stack.OpenInodes);
    }

    [Fact]
    public void Openings_that_fail_keep_nothing()
    {
        using LoopMount fixture = new();
        Outcome<OpenFile> outcome =
            fixture.Wait(fixture.Files.OpenAsync(LoopMount.Root, new FileHandle(77, 7), OpenMode.WithContent));
        Assert.Equal((Errno.ESTALE, 0), (outcome.Error, fixture.Stack.OpenInodes));
    }

    private static FileHandle NewFile(LoopMount fixture, int bytes, string name = "a")
    {
        OpenFile file = fixture.Create(name);
        fixture.Drive.ChangeElsewhere(file.Handle, Pattern(bytes));
        fixture.Files.Release(file);
        return file.Handle;
    }

    private static OpenFile Open(LoopMount fixture, FileHandle file, OpenMode mode = OpenMode.Read)
    {
        Outcome<OpenFile> outcome =
            fixture.Wait(fixture.Files.OpenAsync(LoopMount.Root, file, mode | OpenMode.WithContent));
        Assert.Equal(Errno.Ok, outcome.Error);
        return outcome.Value;
    }

    private static int Read(LoopMount fixture, OpenFile file, ulong offset, Memory<byte> destination)
    {
        Outcome<int> outcome = fixture.Wait(fixture.Files.ReadAsync(file, offset, destination, null));
        Assert.Equal(Errno.Ok, outcome.Error);
        return outcome.Value;
    }

    private static byte[] Pattern(int length) =>
        [.. Enumerable.Range(0, length).Select(i => (byte)((i * 31) ^ (i >> 9)))];
}
