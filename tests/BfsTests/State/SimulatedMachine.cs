using BfsSim;
using BfsSim.Storage;

namespace BfsTests.State;

/// <summary>The simulator's disk with one process at a time. Workers run only when time is let pass.</summary>
internal sealed class SimulatedMachine
{
    public const string Directory = "replica";

    private readonly EventQueue _events = new();
    private SimProcess? _process;

    public SimulatedMachine(int seed)
    {
        Random = new SimRandom((ulong)seed);
        Files = new SimFileSystem(Random.Fork());
    }

    public SimRandom Random { get; }

    public SimFileSystem Files { get; }

    /// <summary>Kills the last process, and starts the next.</summary>
    public SimProcess Start()
    {
        _process?.End();
        return _process = new SimProcess(Files, _events, Random.Fork(), slowestSyncMicros: 1);
    }

    public void LetTimePass(long micros)
    {
        for (long end = _events.NowMicros + micros; _events.TryNext(end, out SimEvent next);)
        {
            next.Action!();
        }
    }

    public void FailPower(PowerLoss loss)
    {
        _process?.End();
        Files.FailPower(loss);
    }

    /// <summary>A file's first bytes, to put them back later.</summary>
    public byte[] Read(string name, int bytes)
    {
        var content = new byte[bytes];
        return content[..Files.Find(name)!.Read(0, content)];
    }
}
