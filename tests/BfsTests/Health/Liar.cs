using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using BfsCore;
using BfsCore.Messages.Misbehavior;
using BfsCore.Net.Calls;

namespace BfsTests.Health;

/// <summary>Distorts a replica's answers on the wire, differently each time: any field may get any value.</summary>
internal sealed class Liar(int seed)
{
    private static readonly long[] s_extremes = [0, 1, -1, 4, long.MinValue, long.MaxValue, int.MaxValue, 1L << 62];

    private readonly Random _random = new(seed);

    /// <summary>From a few false fields among true ones to nothing true at all.</summary>
    private readonly int _percent = (seed % 3) switch { 0 => 5, 1 => 30, _ => 100 };

    private JsonSerializerOptions Distorting => field ??= new JsonSerializerOptions
    {
        IgnoreReadOnlyProperties = true,
        Converters = { new DigestJson() },
        TypeInfoResolver = new DefaultJsonTypeInfoResolver { Modifiers = { Distort } },
    };

    public Claims Distort(Claims truth)
    {
        var id = new ReplicaId(truth.Answer!.Value.Id);
        int n = truth.Report!.Peers.Count;
        var config = new ClusterConfig { Replicas = new ReplicaInfo[n], Clients = [] };
        // An answer with another id is ignored.
        MonitorAnswer answer = Distort(Questions.Status, truth.Answer, config)!.Value with { Id = id.Value };
        HealthReport report = Distort(Questions.Health, truth.Report, config);

        return new Claims(Withholds() ? null : answer, Withholds() ? null : report,
            Withholds() ? null : new BuildReport("[x]", (int)Number(8), (int)Number(8)),
            Withholds() ? null : new ClockReport(Lies() ? _random.Next(-12, 12) : Number(0) / 1e9, Number(0) / 1e9),
            new ReplicaTestimony([.. Enumerable.Range(0, _random.Next(3)).Select(_ => Accuse(id, n))], new long[n]),
            Withholds() ? null : Figures.All(() => Number(0)));
    }

    private Claim Accuse(ReplicaId witness, int n) => new(Lies() ? _random.Next(n) : witness.Value,
        new Accusation(_random.Next(n), KeyTag: 0, Offense.ConflictingVote, Number(1), ModelCluster.WallNanos,
            ModelCluster.WallNanos));

    /// <summary>Changes every value, also the defaults that a correct replica leaves out.</summary>
    private TAnswer Distort<TQuery, TAnswer>(Question<TQuery, TAnswer> question, TAnswer truth, ClusterConfig config)
    {
        TAnswer? lie = question.ReadAnswer(JsonSerializer.SerializeToUtf8Bytes(truth, Distorting), config);
        Assert.NotNull(lie);
        return lie;
    }

    private void Distort(JsonTypeInfo type)
    {
        foreach (JsonPropertyInfo property in type.Properties)
        {
            Func<object, object?> truth = property.Get!;
            property.Get = owner => truth(owner) switch
            {
                long number => Number(number),
                ulong number => (ulong)Number((long)number),
                int number => (int)Number(number),
                bool flag => Lies() ? _random.Next(2) == 0 : flag,
                Enum kind => Enum.ToObject(kind.GetType(), Number(Convert.ToInt64(kind, null))),
                Digest digest => Lies() ? Digest.Read(_random.GetItems<byte>([0, 1, 255], Digest.SizeBytes)) : digest,
                null when property.PropertyType == typeof(long?) && Lies() => Number(0),
                var other => other,
            };
        }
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
