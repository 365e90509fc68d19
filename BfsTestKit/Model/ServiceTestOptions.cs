using BfsCore;

namespace BfsTestKit;

/// <summary>Options of a <see cref="ServiceTest"/>.</summary>
public sealed record ServiceTestOptions
{
    /// <summary>
    /// Whether a result means that the operation was refused. A refused operation must change nothing; without this
    /// predicate the kit cannot detect partial changes.
    /// </summary>
    public Func<ReadOnlyMemory<byte>, bool>? IsRefusal { get; init; }

    /// <summary>Calls that do no harm in this service, as the kit names them: "Dictionary.GetEnumerator".</summary>
    public IReadOnlyCollection<string> Allowed { get; init; } = [];

    /// <summary>Size of the state that the service is given, bytes; from 1 MiB, in pages of 4096.</summary>
    public long StateBytes { get; init; } = 1 << 20;

    /// <summary>Operations that are executed by instances with different pasts.</summary>
    public int Operations { get; init; } = 500;

    /// <summary>Clusters that are simulated, each with other faults.</summary>
    public int Seeds { get; init; } = 20;

    /// <summary>
    /// The kind of those clusters. Crash-only ones have three or five replicas, which stop and lose files.
    /// </summary>
    public FaultModel Tolerates { get; init; }

    /// <summary>The first cluster's seed: to see one again.</summary>
    public long FirstSeed { get; init; } = 1;
}
