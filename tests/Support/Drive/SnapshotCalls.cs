using System.Text;
using BfsClient.Mount.Rpc;
using BfsCore;
using BfsCore.FileProtocol;

namespace BfsTests;

/// <summary>What the tests' drives need in order to have snapshots.</summary>
internal static class SnapshotCalls
{
    private static readonly Credentials s_root = new(0, 0, []);

    /// <summary>Only a cluster with an administrator takes snapshots. Nothing here verifies signatures.</summary>
    public static ClusterConfig ConfigOf(IEnumerable<ClientInfo> clients) =>
        new() { Replicas = [], Clients = [.. clients], Administrator = new byte[65] };

    public static byte[] Create(string name) => [.. s_root.Encode(FileOp.CreateSnapshot),
        .. BitConverter.GetBytes((ushort)name.Length), .. Encoding.ASCII.GetBytes(name)];

    public static byte[] List() => [.. s_root.Encode(FileOp.GetSnapshots), 0, 0];

    public static bool AnyPending(ReadOnlySpan<byte> list) =>
        SnapshotList.Read(new WireReader(list)).Snapshots.Any(s => s.Flags.HasFlag(SnapshotFlags.Pending));
}
