namespace BfsTestKit;

/// <summary>What a <see cref="ServiceTest"/> may be told about a service.</summary>
public sealed record ServiceTestOptions
{
    /// <summary>
    /// Whether a result says that the operation was refused. Then it must have changed nothing: without this the kit
    /// cannot know that an operation has left a half of what it should have done.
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

    /// <summary>The first of them: to see one again.</summary>
    public long FirstSeed { get; init; } = 1;
}
