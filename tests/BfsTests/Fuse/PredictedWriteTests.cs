using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;
using BfsSim;
using BfsTests.Snfsd;

namespace BfsTests.Fuse;

/// <summary>Programs on a mount that has the delegation: which writes and reads wait for the replicas.</summary>
public sealed class PredictedWriteTests : IDisposable
{
    private const int BlockBytes = FileRules.BlockBytes;

    private static readonly Caller s_root = LoopMount.Root;

    private readonly TestDrive _drive = TestDrive.Started();
    private readonly Mutator _mutator;
    private readonly FileOperations _files;
    private int _made;

    public PredictedWriteTests()
    {
        MountStackOptions options = new(1_000_000, Strict: false, s_root) { Lease = _drive.Own, UsesDelegation = true };
        MountStack stack = new(_drive.Own, options, _drive.NowMicros, _drive.Timers.After, new TestLog().Add);
        (_mutator, _files) = (stack.Mutator, stack.Files);
        for (int i = 0; i < 10; i++)
        {
            _files.Release(Create());
        }
        Assert.True(_mutator.HasDelegation);
    }

    public void Dispose() => _drive.Dispose();

    [Theory]
    [InlineData(4)]
    [InlineData(5)]
    public void Holes_are_left_and_filled_without_waiting(int seed)
    {
        var random = new Random(seed);
        for (int round = 0; round < 40; round++)
        {
            OpenFile file = Create();
            int mostBytes = 512 << (round % 13);
            for (int i = 0; i < 30; i++)
            {
                int offset = random.Next(mostBytes), bytes = 1 + random.Next(Math.Min(20_000, mostBytes - offset));
                _drive.Own.IsCutOff = true;
                Write(file, offset, new byte[bytes]);
                Assert.Equal(Errno.Ok, AtOnce(_files.FlushAsync(file)));
                Settle(file);
            }
        }
    }

    [Fact]
    public void Bytes_that_take_a_block_each_wait_for_the_replicas()
    {
        OpenFile file = Create();
        _drive.Own.IsCutOff = true;
        for (int i = 1; i <= 20; i++)
        {
            Write(file, i * BlockBytes, [1]);
        }
        Task<Errno> closed = _files.FlushAsync(file).AsTask();
        Assert.False(closed.IsCompleted);
        Settle(file);
        Assert.Equal(Errno.Ok, AtOnce(new ValueTask<Errno>(closed)));
    }

    /// <summary>The second open wants no data, as the kernel has pages of the file.</summary>
    [Fact]
    public void Long_writes_are_read_back_from_here_also_after_another_opening_has_written()
    {
        byte[] expected = new byte[200_000], read = new byte[300_000];
        new Random(1).NextBytes(expected);
        OpenFile file = Create();
        Write(file, 0, expected);
        Settle(file);
        file = AtOnce(_files.OpenAsync(s_root, file.Handle, OpenMode.ReadWrite)).Value;
        Write(file, 100_000, [++expected[100_000]]);
        _drive.Own.IsCutOff = true;
        Assert.Equal(expected, read[..AtOnce(_files.ReadAsync(file, 0, read, call: null)).Value]);
    }

    private static T AtOnce<T>(ValueTask<T> pending)
    {
        Assert.True(pending.IsCompleted);
        return pending.Result;
    }

    private OpenFile Create() => AtOnce(_files.CreateAsync(s_root, FileHandle.Root, TestVolume.Bytes($"{_made++}"),
        0x1a4, OpenMode.ReadWrite | OpenMode.WithContent)).Value;

    private void Write(OpenFile file, int offset, byte[] data) =>
        Assert.Equal(Errno.Ok, AtOnce(_files.WriteAsync(file, (ulong)offset, data, keepSetId: true)));

    /// <summary>Flushes all mutations, and checks that their results are the predicted ones.</summary>
    private void Settle(OpenFile file)
    {
        _drive.Own.IsCutOff = false;
        _drive.Own.CompleteInAnyOrder(new SimRandom(1));
        Assert.Equal((Errno.Ok, 0), (AtOnce(_files.FsyncAsync(file)), _mutator.Mispredicted));
    }
}
