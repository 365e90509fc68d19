using System.Buffers.Binary;
using System.Reflection;
using System.Text;

namespace BfsCore.Hosting;

/// <summary>What a replica says of the program that it runs.</summary>
/// <param name="Build">Version and commit.</param>
/// <param name="Speaks">The latest <see cref="ProtocolVersion"/> that it speaks.</param>
/// <param name="InForce">The one that the replicas use as far as it knows; null while it has no whole state.</param>
public readonly record struct BuildReport(string Build, int Speaks, int? InForce)
{
    /// <summary>Of this program: as "bfs --version" says it.</summary>
    public static string Own { get; } = typeof(BuildReport).Assembly
        .GetCustomAttribute<AssemblyInformationalVersionAttribute>()?.InformationalVersion ?? "unknown";

    /// <summary>The build in a few letters: its commit, if it knows that.</summary>
    public string ShortBuild => Build.IndexOf('+', StringComparison.Ordinal) is >= 0 and var plus
        ? Build[(plus + 1)..Math.Min(Build.Length, plus + 8)] : Build;
}

/// <summary>
/// Which build a replica runs, for whoever can reach its port, like <see cref="MonitorProtocol"/>: query and answer are
/// of one size and start as its messages do, with kind 6 and 7. The answer goes on: id i32, speaks i32, in force i32
/// (-1: not known), zero u32, the build's name in ASCII, then zeros. Replicas of earlier versions do not answer.
/// </summary>
public static class BuildProtocol
{
    /// <summary>Of a query and of its answer.</summary>
    public const int SizeBytes = 128;

    private const int NameAt = 32;
    private const ushort Query = 6;
    private const ushort Answer = 7;

    /// <param name="message">Of <see cref="SizeBytes"/>.</param>
    public static void WriteQuery(Span<byte> message, ulong nonce)
    {
        message.Clear();
        MonitorProtocol.WriteHeader(message, Query, SizeBytes, nonce);
    }

    public static bool TryReadQuery(ReadOnlySpan<byte> message, out ulong nonce) =>
        MonitorProtocol.TryReadHeader(message, Query, SizeBytes, out nonce);

    /// <param name="message">Of <see cref="SizeBytes"/>.</param>
    public static void WriteAnswer(Span<byte> message, ulong nonce, ReplicaId id, in BuildReport report)
    {
        message.Clear();
        MonitorProtocol.WriteHeader(message, Answer, SizeBytes, nonce);
        BinaryPrimitives.WriteInt32LittleEndian(message[16..], id.Value);
        BinaryPrimitives.WriteInt32LittleEndian(message[20..], report.Speaks);
        BinaryPrimitives.WriteInt32LittleEndian(message[24..], report.InForce ?? -1);
        Encoding.ASCII.GetBytes(report.Build.AsSpan(0, Math.Min(report.Build.Length, SizeBytes - NameAt)),
            message[NameAt..]);
    }

    /// <summary>Reads the answer to the query with that nonce, by replica. Any bytes are allowed.</summary>
    public static bool TryReadAnswer(ReadOnlySpan<byte> message, ulong expectedNonce, ReplicaId expectedId,
        out BuildReport report)
    {
        report = default;
        if (!MonitorProtocol.TryReadHeader(message, Answer, SizeBytes, out ulong nonce) || nonce != expectedNonce
            || BinaryPrimitives.ReadInt32LittleEndian(message[16..]) != expectedId.Value)
        {
            return false;
        }
        int inForce = BinaryPrimitives.ReadInt32LittleEndian(message[24..]);
        // It is shown to people: nothing in it may steer their terminals.
        string build = string.Concat(Encoding.ASCII.GetString(message[NameAt..]).Where(c => c is > ' ' and <= '~'));
        report = new BuildReport(build,
            BinaryPrimitives.ReadInt32LittleEndian(message[20..]), inForce < 0 ? null : inForce);
        return true;
    }
}
