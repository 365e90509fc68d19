using System.Buffers.Binary;
using System.Reflection;
using System.Text;

namespace BfsCore.Hosting;

/// <summary>A replica's report of the build that it runs.</summary>
/// <param name="Build">Version and commit.</param>
/// <param name="Speaks">The latest <see cref="ProtocolVersion"/> that it supports.</param>
/// <param name="InForce">The version in force, as far as it knows; null while its state is incomplete.</param>
internal readonly record struct BuildReport(string Build, int Speaks, int? InForce)
{
    /// <summary>This program's build, as "bfs --version" prints it.</summary>
    public static string Own { get; } = typeof(BuildReport).Assembly
        .GetCustomAttribute<AssemblyInformationalVersionAttribute>()?.InformationalVersion ?? "unknown";

    /// <summary>The abbreviated commit, if the build names one.</summary>
    public string ShortBuild => Build.IndexOf('+', StringComparison.Ordinal) is >= 0 and var plus
        ? Build[(plus + 1)..Math.Min(Build.Length, plus + 8)] : Build;
}

/// <summary>
/// The unauthenticated query for a replica's build. Query and answer have the same size and the header of
/// <see cref="MonitorProtocol"/>, with kinds 6 and 7. The answer continues: id i32, latest supported version i32,
/// version in force i32 (-1: unknown), zero u32, the build's name in ASCII, zeros. Replicas of earlier builds do not
/// answer.
/// </summary>
internal static class BuildProtocol
{
    /// <summary>The size of a query and of its answer.</summary>
    public const int SizeBytes = 128;

    private const int NameAt = 32;
    private const ushort Query = 6;
    private const ushort Answer = 7;

    /// <param name="message">Of <see cref="SizeBytes"/>.</param>
    public static void WriteQuery(Span<byte> message, ulong nonce) =>
        MonitorProtocol.Begin(message, Query, SizeBytes, nonce);

    public static bool TryReadQuery(ReadOnlySpan<byte> message, out ulong nonce) =>
        MonitorProtocol.TryReadHeader(message, Query, SizeBytes, out nonce);

    /// <param name="message">Of <see cref="SizeBytes"/>.</param>
    public static void WriteAnswer(Span<byte> message, ulong nonce, ReplicaId id, in BuildReport report)
    {
        MonitorProtocol.Begin(message, Answer, SizeBytes, nonce, id);
        BinaryPrimitives.WriteInt32LittleEndian(message[20..], report.Speaks);
        BinaryPrimitives.WriteInt32LittleEndian(message[24..], report.InForce ?? -1);
        Encoding.ASCII.GetBytes(report.Build.AsSpan(0, Math.Min(report.Build.Length, SizeBytes - NameAt)),
            message[NameAt..]);
    }

    /// <summary>Parses a replica's answer to the query with that nonce. Accepts any bytes.</summary>
    public static bool TryReadAnswer(ReadOnlySpan<byte> message, ulong expectedNonce, ReplicaId expectedId,
        out BuildReport report)
    {
        report = default;
        if (!MonitorProtocol.IsAnswer(message, Answer, SizeBytes, expectedNonce, expectedId))
        {
            return false;
        }
        int inForce = BinaryPrimitives.ReadInt32LittleEndian(message[24..]);
        // The name is printed, so strip terminal control characters.
        string build = string.Concat(Encoding.ASCII.GetString(message[NameAt..]).Where(c => c is > ' ' and <= '~'));
        report = new BuildReport(build,
            BinaryPrimitives.ReadInt32LittleEndian(message[20..]), inForce < 0 ? null : inForce);
        return true;
    }
}
