using System.Text;
using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;

namespace BfsSim.Services;

/// <summary>Draws operations and commands on the snapshots that earlier results have named.</summary>
internal sealed class SnapshotWorkload(SimRandom random)
{
    private const long SecondNanos = 1_000_000_000;

    private static readonly Credentials s_root = new(0, 0, []);

    private readonly List<uint> _ids = [];

    public bool KnowsAny => _ids.Count > 0;

    public static byte[] List() => [.. s_root.Encode(FileOp.GetSnapshots), 0, 0];

    public byte[] Create() => [.. s_root.Encode(FileOp.CreateSnapshot), .. Name($"s{random.Below(30)}")];

    /// <summary>Some cancel the restore that is running.</summary>
    public byte[] Restore() =>
    [
        .. s_root.Encode(FileOp.RestoreSnapshot), .. BitConverter.GetBytes(random.PerMille(100) ? 0 : AnyId()),
        .. Name(random.Choose("", "", "", "", "a", "b", "c", "a/a", "b/a")),
        (byte)random.Choose(RestoreOptions.None, RestoreOptions.None, RestoreOptions.MayRemovePath,
            RestoreOptions.MayRemovePath, RestoreOptions.Force, RestoreOptions.DryRun),
    ];

    public DriveCommand Deletion() => new([.. Enumerable.Range(0, random.Choose(1, 1, 3)).Select(_ => AnyId())]);

    /// <param name="longestKeepNanos">One of the minimum ages; the others end within two minutes.</param>
    public DriveCommand Schedule(long longestKeepNanos) => new([], new SnapshotSchedule(
        (ushort)random.Choose(0, 1, 1, 1, 2), (ushort)random.Choose(0, 0, 1), 0, 0,
        random.Choose(0, 0, SecondNanos, 100 * SecondNanos, longestKeepNanos)));

    /// <summary>The same operation, with a guessed handle of a snapshot as its first argument.</summary>
    public byte[] InSnapshot(byte[] operation)
    {
        byte[] changed = [.. operation];
        var reader = new WireReader(operation);
        reader.U16();
        reader.Bytes((2 + reader.U16()) * sizeof(uint));
        int at = operation.Length - reader.Remaining;
        uint inode = random.Choose(reader.U32(), (uint)random.Below(8));
        BitConverter.TryWriteBytes(changed.AsSpan(at),
            (random.PerMille(100) ? SnapshotWire.Directory : SnapshotWire.HandleOf(AnyId(), inode)).Packed);
        return changed;
    }

    /// <param name="result">With its status.</param>
    public void Learn(ReadOnlySpan<byte> operation, ReadOnlySpan<byte> result)
    {
        var op = (FileOp)new WireReader(operation).U16();
        var body = new WireReader(result);
        if (body.I32() != 0)
        {
            return;
        }
        if (op is FileOp.CreateSnapshot or FileOp.RestoreSnapshot && body.U32() is not 0 and var id)
        {
            _ids.Add(id);
        }
        if (op == FileOp.GetSnapshots)
        {
            _ids.Clear();
            _ids.AddRange(SnapshotList.Read(body).Snapshots.Select(snapshot => snapshot.Id));
        }
    }

    private uint AnyId() => KnowsAny ? random.Choose([.. _ids]) : 1;

    private static byte[] Name(string text) => [(byte)text.Length, 0, .. Encoding.ASCII.GetBytes(text)];
}
