using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;
using BfsSim;
using static BfsTests.Fuse.ChunkedDrive;

namespace BfsTests.Fuse;

/// <summary>Random calls across the bounds of windows, units and blocks, compared with arrays.</summary>
public sealed class ChunkModelTests
{
    private const int MaxBytes = 4 * MiB, Steps = 150;

    [Theory]
    [InlineData(1, Coded, false)]
    [InlineData(2, Copies, true)]
    [InlineData(3, Coded, true)]
    public void Two_mounts_that_take_turns_read_what_was_written(int seed, int layout, bool delegates)
    {
        using ChunkedDrive chunked = new(layout, delegates);
        SimRandom random = new((ulong)seed);
        TimedMount[] mounts = [chunked.Writer, chunked.Mount(delegates)];
        ModelFile[] files = [new(chunked, mounts, "a"), new(chunked, mounts, "b")];
        int on = 0;
        for (int step = 0; step < Steps; step++)
        {
            if (random.PerMille(150))
            {
                Array.ForEach(files, file => file.Close(on));
                on = 1 - on;
            }
            chunked.Drive.CarriesBulk = random.PerMille(700);
            int which = random.Below(2), offset = DrawOffset(random);
            int count = Math.Min(MaxBytes - offset,
                random.Choose(random.Between(1, 9000), random.Between(1, MiB), MiB, 2 * MiB));
            Action call = random.Below(10) switch
            {
                0 => () => files[which].Truncate(on, offset),
                1 => () => files[which].Punch(on, offset, count),
                2 => () => files[which].CopyFrom(on, files[1 - which], random.Below(2) * MiB, random.Below(2) * MiB),
                3 or 4 => () => files[which].Check(on, offset, count),
                _ => () => files[which].Write(on, offset, Data(count, random.Below(int.MaxValue))),
            };
            call();
            chunked.Drive.Idle(random.Choose(0, 0, 0.01, 0.2));
        }
        Array.ForEach(files, file => file.Close(on));
        Array.ForEach(files, file => file.Check(0, 0, MaxBytes));
        Array.ForEach(files, file => file.Check(1, 0, MaxBytes));
        Assert.All(mounts, mount => Assert.Equal(0, mount.Mutator.Mispredicted));
        Assert.All((FileOp[])[FileOp.Attach, FileOp.ReadMasked, FileOp.Clone],
            op => Assert.Contains(op, chunked.Drive[0].Log.Concat(chunked.Drive[1].Log)));
    }

    private static int DrawOffset(SimRandom random) => Math.Clamp((random.Below(4) * MiB)
        + random.Choose(0, 0, random.Between(-5000, 5000), random.Below(32) * 32 * KiB, random.Below(MiB)), 0,
        MaxBytes - 1);

    /// <summary>A file that stays open on both mounts, and its expected content.</summary>
    private sealed class ModelFile
    {
        private readonly ChunkedDrive _chunked;
        private readonly TimedMount[] _mounts;
        private readonly OpenFile[] _open;
        private readonly byte[] _content = new byte[MaxBytes];
        private int _size;

        public ModelFile(ChunkedDrive chunked, TimedMount[] mounts, string name)
        {
            (_chunked, _mounts) = (chunked, mounts);
            FileHandle file = chunked.Save(name, []).Handle;
            _open = [.. mounts.Select(mount => mount.Open(file))];
        }

        public void Close(int on) => Assert.Equal(Errno.Ok, _mounts[on].Flush(_open[on]));

        public void Write(int on, int offset, byte[] data)
        {
            _chunked.Write(_open[on], offset, data, _mounts[on]);
            Put(offset, data);
        }

        public void Truncate(int on, int size)
        {
            Assert.Equal(Errno.Ok, _chunked.Drive.Wait(_mounts[on].Files.SetAttrAsync(LoopMount.Root, _open[on].Handle,
                new AttributeChange(SetAttrMask.Size, 0, 0, 0, (ulong)size, 0, 0))).Error);
            _content.AsSpan(size).Clear();
            _size = size;
        }

        public void Punch(int on, int offset, int count)
        {
            Assert.Equal(Errno.Ok, _chunked.Drive.Wait(
                _mounts[on].Files.AllocateAsync(_open[on], (ulong)offset, (ulong)count, AllocateChange.Free, null)));
            _content.AsSpan(offset, count).Clear();
        }

        public void CopyFrom(int on, ModelFile source, int from, int to)
        {
            Outcome<uint> copied = _chunked.Drive.Wait(_mounts[on].Files.CopyAsync(source._open[on], (ulong)from,
                _open[on], (ulong)to, 3 * MiB, call: null));
            Assert.True(copied.Error is Errno.Ok or Errno.EOPNOTSUPP, $"a copy gives {copied.Error}");
            if (copied.Value > 0)
            {
                Put(to, source._content.AsSpan(from, (int)copied.Value));
            }
        }

        public void Check(int on, int offset, int count)
        {
            ReadOnlySpan<byte> expected = _content.AsSpan(offset, Math.Clamp(_size - offset, 0, count));
            byte[] read = _chunked.Read(_mounts[on], _open[on], offset, count);
            Assert.Equal((expected.Length, expected.Length), (read.Length, expected.CommonPrefixLength(read)));
        }

        private void Put(int offset, ReadOnlySpan<byte> data)
        {
            data.CopyTo(_content.AsSpan(offset));
            _size = Math.Max(_size, offset + data.Length);
        }
    }
}
