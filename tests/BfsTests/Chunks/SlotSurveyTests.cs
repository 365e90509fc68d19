using BfsCore;
using BfsCore.Net.Datagrams;
using BfsDrive.Chunks;
using BfsDrive.Chunks.Fragments;
using BfsReplica.ChunkStore;
using BfsSim;
using BfsSim.Storage;
using Microsoft.Extensions.Logging.Abstractions;

namespace BfsTests.Chunks;

public sealed class SlotSurveyTests
{
    /// <summary>The survey's own round and a repair may examine one group on two threads.</summary>
    [Fact]
    public void An_examination_that_was_overtaken_does_not_hide_a_missing_fragment()
    {
        (var host, var slots, var random) = (new ManualHost(), new Slots(), new SimRandom(1));
        using var directory = new ChunkDirectory(new SimProcess(new SimFileSystem(random), new EventQueue(), random, 0),
            "replica");
        (var files, var index) = (new FragmentFiles(directory, 4), new FragmentIndex(directory));
        var writer = new FragmentWriter(new ChunkPort(host, null!, 4), slots, files, index, () => long.MaxValue,
            NullLogger.Instance);
        var survey = new SlotSurvey(host, slots, files, index, new IndexCheck(files, index, 0), writer, [1]);

        survey.Examine(0, _ => { });
        Action overtaken = host.Pending.Dequeue();
        slots.First = new SlotState(SlotUse.Attached, default, 1, 0, new ChunkId(1, 1, 100, random.NextDigest()));
        survey.NoteChange(1);
        survey.OnSecond();
        host.RunAll();
        overtaken();
        survey.OnSecond();
        host.RunAll();

        Assert.Equal(1, Assert.Single(survey.Shortfalls).Value.Chunks);
    }

    private sealed class ManualHost : IChunkHost
    {
        public Queue<Action> Pending { get; } = new();

        public long NowMicros => 0;

        public bool IsOnOneMachine => true;

        public void After(long micros, Action action) => Pending.Enqueue(action);

        public void Run(Action work, Action ended) => Pending.Enqueue(work + ended);

        public void Send(int principal, PooledMessage message) => Assert.Fail("a survey sends nothing");

        public void RunAll()
        {
            while (Pending.TryDequeue(out Action? action))
            {
                action();
            }
        }
    }

    private sealed class Slots : IAgreedSlots
    {
        public SlotState First { get; set; }

        public long NowNanos => 1;

        public long SavedNanos => 0;

        public bool LacksSpace => false;

        public uint EndSlot => 2;

        public ClusterConfig Settings => throw new NotSupportedException();

        public SlotState[] Read(uint first, int count) =>
            [.. Enumerable.Range((int)first, count).Select(slot => slot == 1 ? First : default)];

        public void SaveSoon() => Assert.Fail("nothing waits for a save");
    }
}
