using BfsCore;
using BfsCore.Model.Configuration;

namespace BfsDrive.Protocol;

/// <summary>
/// What only the administrators may do to a drive. It travels in a signed change (<see cref="ChangeKind.Command"/>),
/// and has no result: the parts that are not allowed when it executes do nothing.
/// </summary>
/// <param name="Deleted">The snapshots to delete.</param>
/// <param name="Schedule">The new schedule; null leaves it as it is.</param>
internal sealed record DriveCommand(IReadOnlyList<uint> Deleted, SnapshotSchedule? Schedule = null)
{
    /// <summary>So many fit a change with seven signatures.</summary>
    public const int MaxDeleted = 128;

    public byte[] Encode()
    {
        Span<byte> bytes = stackalloc byte[MemberChange.MaxCommandBytes];
        var writer = new WireWriter(bytes);
        writer.U8(checked((byte)Deleted.Count));
        foreach (uint id in Deleted)
        {
            writer.U32(id);
        }
        Schedule?.Write(ref writer);
        return bytes[..writer.Length].ToArray();
    }

    /// <returns>Null if the bytes are no command.</returns>
    public static DriveCommand? Read(ReadOnlySpan<byte> bytes)
    {
        var reader = new WireReader(bytes);
        uint[] deleted = new uint[reader.U8()];
        for (int i = 0; i < deleted.Length; i++)
        {
            deleted[i] = reader.U32();
        }
        SnapshotSchedule? schedule = reader.Remaining > 0 ? SnapshotSchedule.Read(ref reader) : null;
        return reader is { Ok: true, Remaining: 0 } && deleted.Length <= MaxDeleted && schedule?.IsValid != false
            ? new DriveCommand(deleted, schedule) : null;
    }
}
