using System.IO.Compression;

namespace BfsTests.Snfsd;

internal enum StepKind : byte
{
    /// <summary>A blank drive replaces the present one.</summary>
    Format = 0,
    Unordered = 1,
    Ordered = 2,

    /// <summary>A step of background work, or a command of the administrators.</summary>
    Background = 3,
    LargeStep = 4,
    Revoke = 5,
    Forget = 6,
    Grow = 7,
}

/// <summary>One input of a <see cref="SteppedDrive"/>, as a stored log has it.</summary>
/// <param name="SpaceLimit">-1: none.</param>
/// <param name="Check">The first bytes of its result's hash, which locate a difference.</param>
internal sealed record ExecutionStep(StepKind Kind, byte Client, long TimeNanos, long SpaceLimit, byte[] Operation,
    uint Check = 0)
{
    public static void WriteAll(string path, IEnumerable<ExecutionStep> steps)
    {
        using var log = new BinaryWriter(new BufferedStream(new BrotliStream(File.Create(path),
            new BrotliCompressionOptions { Quality = 9 })));
        foreach (ExecutionStep step in steps)
        {
            log.Write((byte)step.Kind);
            log.Write(step.Client);
            log.Write(step.TimeNanos);
            log.Write(step.SpaceLimit);
            log.Write(step.Operation.Length);
            log.Write(step.Operation);
            log.Write(step.Check);
        }
    }

    public static IEnumerable<ExecutionStep> ReadAll(string path)
    {
        using var log = new BinaryReader(new BufferedStream(new BrotliStream(File.OpenRead(path),
            CompressionMode.Decompress)));
        while (log.BaseStream.ReadByte() is >= 0 and var kind)
        {
            yield return new ExecutionStep((StepKind)kind, log.ReadByte(), log.ReadInt64(), log.ReadInt64(),
                log.ReadBytes(log.ReadInt32()), log.ReadUInt32());
        }
    }
}
