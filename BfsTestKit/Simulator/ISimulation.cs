namespace BfsSim;

/// <summary>One run of a whole cluster in virtual time, from one seed.</summary>
internal interface ISimulation : IDisposable
{
    /// <summary>The options that the seed drew.</summary>
    string Description { get; }

    /// <summary>Receives every delivery and execution, for debugging; may be null.</summary>
    Action<string>? Trace { get; set; }

    /// <exception cref="SimulationException">Something happened that must not.</exception>
    SimResult Run();
}
