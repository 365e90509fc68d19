using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;
using BfsSim;

namespace BfsTests.Fuse;

/// <summary>Large files that are read in order over a long way are asked for before they are wanted.</summary>
public sealed class ReadAheadTests : IDisposable
{
    private const int Part = 128 << 10;
    private const int WayMicros = 20_000;

    private readonly LoopMount _fixture = new(nowMicros: 1_000_000) { RoundTripMicros = WayMicros };
    private readonly FileHandle _file;
    private readonly byte[] _content = new byte[(6 << 20) + 777];

    public ReadAheadTests()
    {
        new Random(1).NextBytes(_content);
        OpenFile file = _fixture.Create("a");
        _fixture.Drive.ChangeElsewhere(file.Handle, _content);
        _fixture.Files.Release(file);
        _file = file.Handle;
    }

    public void Dispose() => _fixture.Dispose();

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    [InlineData(4)]
    public void Random_reads_return_the_file_s_data(ulong seed)
    {
        var random = new SimRandom(seed);
        OpenFile file = Open();
        _fixture.Invoker.Held = true;
        List<(int Offset, byte[] Read, Task<Outcome<int>> Task)> reads = [];
        int next = 0;
        for (int i = 0; i < 5_000; i++)
        {
            if (random.Below(4) == 0)
            {
                if (random.Below(100) == 0 || next > _content.Length)
                {
                    next = random.Below(_content.Length);
                }
                byte[] read = new byte[1 + random.Below(random.Below(8) == 0 ? 1 << 20 : Part)];
                reads.Add((next, read, _fixture.Files.ReadAsync(file, (ulong)next, read, null).AsTask()));
                next += read.Length;
            }
            else if (_fixture.Invoker.Pending.Count > 0)
            {
                _fixture.NowMicros += random.Below(2_000);
                _fixture.Invoker.Execute(random.Below(_fixture.Invoker.Pending.Count));
            }
        }
        _fixture.Invoker.ExecuteAll();
        Assert.All(reads, r =>
        {
            int count = Math.Clamp(_content.Length - r.Offset, 0, r.Read.Length);
            Assert.Equal(count, r.Task.Result.Value);
            Assert.True(r.Read.AsSpan(0, count).SequenceEqual(_content.AsSpan(r.Offset, count)));
        });
        Assert.True(reads.Count > 500);
    }

    /// <summary>Reads one part after the other; returns how long each took.</summary>
    /// <param name="pauseMicros">What the reader does with each.</param>
    private List<long> ReadInOrder(OpenFile file, int parts, long pauseMicros = 0)
    {
        _fixture.Invoker.Held = true;
        List<long> took = [];
        for (int i = 0; i < parts; i++)
        {
            long begun = _fixture.NowMicros;
            byte[] read = new byte[Part];
            Task<Outcome<int>> task = _fixture.Files.ReadAsync(file, (ulong)(i * Part), read, null).AsTask();
            while (!task.IsCompleted)
            {
                // All that was asked for is here a round trip later.
                _fixture.NowMicros += WayMicros;
                for (int j = _fixture.Invoker.Pending.Count; j > 0; j--)
                {
                    _fixture.Invoker.Execute(0);
                }
            }
            Assert.Equal(Part, task.Result.Value);
            took.Add(_fixture.NowMicros - begun);
            _fixture.NowMicros += pauseMicros;
        }
        return took;
    }

    [Fact]
    public void A_sequential_reader_waits_less_and_less_often()
    {
        List<long> took = ReadInOrder(Open(), parts: 40);
        Assert.Equal([WayMicros, WayMicros], took[..2]);
        Assert.InRange(took.Sum(), WayMicros, 10 * WayMicros);
    }

    [Fact]
    public void Readahead_fetches_nothing_in_vain()
    {
        int asked = AskedFor(() => ReadInOrder(Open(), parts: 47));
        // Half a part more than there are, as parts end elsewhere.
        Assert.InRange(asked, 47 * Part / FileLimits.MaxTransferBytes, (47 * 5 / 2) + 3);
        asked = AskedFor(() => ReadInOrder(Open(), parts: 20, pauseMicros: 2 * WayMicros));
        Assert.Equal(20 * 3, asked);
        _fixture.RoundTripMicros = 500;
        asked = AskedFor(() => ReadInOrder(Open(), parts: 20));
        Assert.Equal(20 * 3, asked);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(5)]
    [InlineData(20)]
    public void No_part_expires_on_a_slow_link_before_it_is_read(int megabits)
    {
        OpenFile file = Open();
        int asked = AskedFor(() =>
        {
            _fixture.Invoker.Held = true;
            for (int i = 0; i < 47; i++)
            {
                Task task = _fixture.Files.ReadAsync(file, (ulong)(i * Part), new byte[Part], null).AsTask();
                while (!task.IsCompleted)
                {
                    _fixture.NowMicros += FileLimits.MaxTransferBytes * 8 / megabits;
                    _fixture.Invoker.Execute(0);
                }
            }
        });
        Assert.InRange(asked, 47 * 2, 47 * 3);
    }

    private int AskedFor(Action work)
    {
        int before = _fixture.Invoker.Submitted.Count(s => s.Op == FileOp.Read);
        work();
        int after = _fixture.Invoker.Submitted.Count(s => s.Op == FileOp.Read);
        _fixture.Invoker.ExecuteAll();
        _fixture.Invoker.Held = false;
        return after - before;
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_change_during_readahead_is_read(bool here)
    {
        OpenFile file = Open();
        ReadInOrder(file, parts: 8);
        _fixture.Invoker.ExecuteAll();
        _fixture.Invoker.Held = false;
        byte[] changed = new byte[_content.Length];
        if (here)
        {
            OpenFile writer = _fixture.Wait(_fixture.Files.OpenAsync(LoopMount.Root, _file, OpenMode.Write)).Value;
            _fixture.Wait(_fixture.Files.WriteAsync(writer, 8 * Part, changed.AsSpan(0, Part), true));
        }
        else
        {
            _fixture.Drive.ChangeElsewhere(_file, changed);
            _fixture.Wait(_fixture.Files.LookupAsync(LoopMount.Root, FileHandle.Root, "a"u8));
        }
        byte[] read = new byte[Part];
        Assert.Equal(Part, _fixture.Wait(_fixture.Files.ReadAsync(file, 8 * Part, read, null)).Value);
        Assert.Equal(new byte[Part], read);
    }

    [Fact]
    public void Unread_parts_expire()
    {
        OpenFile file = Open();
        ReadInOrder(file, parts: 8);
        _fixture.Invoker.ExecuteAll();
        Assert.True(file.Readahead!.DropExpired(file.Inode.Cached));
        _fixture.NowMicros += 1_000_000;
        _fixture.Timers[^1].Action();
        Assert.False(file.Readahead.DropExpired(file.Inode.Cached) || file.Readahead.HasExpiryTimer);
    }

    [Fact]
    public void Closing_the_file_ends_its_readahead()
    {
        OpenFile file = Open();
        ReadInOrder(file, parts: 6);
        Assert.NotEmpty(_fixture.Invoker.Pending);
        _fixture.Files.Release(file);
        _fixture.Invoker.ExecuteAll();
        Assert.Equal((0, 0), (_fixture.Invoker.Outstanding, _fixture.Stack.BackgroundOperations));
    }

    private OpenFile Open()
    {
        Outcome<OpenFile> opened = _fixture.Wait(_fixture.Files.OpenAsync(LoopMount.Root, _file, OpenMode.Read));
        Assert.Equal(Errno.Ok, opened.Error);
        return opened.Value;
    }
}
