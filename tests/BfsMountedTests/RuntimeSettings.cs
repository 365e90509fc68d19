namespace BfsTests.Mounted;

/// <summary>For all processes that these tests start.</summary>
internal static class RuntimeSettings
{
    /// <summary>Builds and the examples run without this variable: they are busy for long.</summary>
    public const string CompileDelay = "DOTNET_TC_CallCountingDelayMs";

    /// <summary>
    /// Replicas and relays are compiled ahead and live for seconds. Compiling their busy methods again would take a
    /// third of a cluster's processor time, so that is put off for hours.
    /// </summary>
    [ModuleInitializer]
    internal static void Apply()
    {
        Environment.SetEnvironmentVariable(CompileDelay, "0x1000000");
        Environment.SetEnvironmentVariable("DOTNET_ThreadPool_UnfairSemaphoreSpinLimit", "0");
    }
}
