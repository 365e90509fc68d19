using System.Runtime.InteropServices;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Messages.Misbehavior;

namespace BfsTests.Health;

/// <summary>Distorts a replica's answers on the wire, differently each time: any field may get any value.</summary>
internal sealed class Liar(int seed)
{
    /// <summary>After the header and the replica's id, without which an answer is ignored.</summary>
    private const int BodyAt = 24;

    private static readonly long[] s_extremes = [0, 1, -1, 4, long.MinValue, long.MaxValue, int.MaxValue, 1L << 62];

    private readonly Random _random = new(seed);

    /// <summary>From a few false fields among true ones to nothing true at all.</summary>
    private readonly int _percent = (seed % 3) switch { 0 => 5, 1 => 30, _ => 100 };

    public Claims Distort(Claims truth)
    {
        var id = new ReplicaId(truth.Answer!.Value.Id);
        byte[] status = new byte[MonitorProtocol.AnswerBytes];
        MonitorProtocol.WriteAnswer(status, nonce: 7, truth.Answer.Value);
        Assert.True(MonitorProtocol.TryReadAnswer(Distort(status), 7, out MonitorAnswer answer));

        int n = truth.Report!.Peers.Count;
        byte[] health = new byte[HealthProtocol.SizeFor(n)];
        HealthProtocol.WriteAnswer(health, nonce: 7, id, truth.Report with { CanProbe = !Lies() });
        HealthReport report = HealthProtocol.ReadAnswer(Distort(health), n, 7, id)!;

        return new Claims(Withholds() ? null : answer, Withholds() ? null : report,
            Withholds() ? null : new BuildReport("[x]", (int)Number(8), (int)Number(8)),
            Withholds() ? null : new ClockReport(Lies() ? _random.Next(-12, 12) : Number(0) / 1e9, Number(0) / 1e9),
            new ReplicaTestimony([.. Enumerable.Range(0, _random.Next(3)).Select(_ => Accuse(id, n))], new long[n]),
            Withholds() ? null : Figures.All(() => Number(0)));
    }

    private Claim Accuse(ReplicaId witness, int n) => new(Lies() ? _random.Next(n) : witness.Value,
        new Accusation(_random.Next(n), KeyTag: 0, Offense.ConflictingVote, Number(1), ModelCluster.WallNanos,
            ModelCluster.WallNanos));

    private byte[] Distort(byte[] message)
    {
        foreach (ref long field in MemoryMarshal.Cast<byte, long>(message.AsSpan(BodyAt)))
        {
            field = Number(field);
        }
        return message;
    }

    private long Number(long truth) => !Lies() ? truth : _random.Next(3) switch
    {
        0 => s_extremes[_random.Next(s_extremes.Length)],
        1 => truth + _random.Next(-3, 4),
        _ => _random.NextInt64(long.MinValue, long.MaxValue) >> _random.Next(64),
    };

    private bool Lies() => _random.Next(100) < _percent;

    private bool Withholds() => _random.Next(10) == 0;
}
