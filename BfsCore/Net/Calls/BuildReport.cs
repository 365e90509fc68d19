using System.Reflection;

namespace BfsCore.Net.Calls;

/// <summary>A replica's report of the build that it runs.</summary>
/// <param name="Build">Version and commit.</param>
/// <param name="Speaks">The latest <see cref="ProtocolVersion"/> that it supports.</param>
/// <param name="InForce">The version in force, as far as it knows; null while its state is incomplete.</param>
internal readonly record struct BuildReport(string Build, int Speaks, int? InForce)
{
    private const int MaxBuildLength = 96;

    /// <summary>This program's build, as "bfs --version" prints it.</summary>
    public static string Own { get; } = typeof(BuildReport).Assembly
        .GetCustomAttribute<AssemblyInformationalVersionAttribute>()?.InformationalVersion ?? "unknown";

    /// <summary>The abbreviated commit, if the build names one.</summary>
    public string ShortBuild => Build.IndexOf('+', StringComparison.Ordinal) is >= 0 and var plus
        ? Build[(plus + 1)..Math.Min(Build.Length, plus + 8)] : Build;

    /// <summary>With a short name that has no terminal control characters.</summary>
    public BuildReport Printable() => this with
    {
        Build = string.Concat((Build ?? "").Where(c => c is > ' ' and <= '~').Take(MaxBuildLength)),
    };
}
