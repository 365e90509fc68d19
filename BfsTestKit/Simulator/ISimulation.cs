namespace BfsSim;

/// <summary>One run of a whole cluster in virtual time, from one seed.</summary>
internal interface ISimulation : IDisposable
{
    /// <summary>What the seed decided.</summary>
    string Description { get; }

    /// <summary>Told about every delivery and execution, for debugging; null when nobody looks.</summary>
    Action<string>? Trace { get; set; }

    /// <exception cref="SimulationException">Something happened that must not.</exception>
    SimResult Run();
}
