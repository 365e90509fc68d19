using BfsCore.FileProtocol;

namespace BfsClient.Rpc;

/// <summary>When a change happens.</summary>
/// <param name="Nanos">Its change time, which increases whatever the clocks do; 0: not known.</param>
/// <param name="ShiftNanos">By how much that is ahead of its date.</param>
internal readonly record struct ChangeTime(long Nanos, long ShiftNanos)
{
    public long DateNanos => Nanos - ShiftNanos;

    public static ChangeTime Of(in FileAttributes file) => new(file.CtimeNanos, file.CtimeShiftNanos);

    public void SetCtime(ref FileAttributes file) => (file.CtimeNanos, file.CtimeShiftNanos) = (Nanos, ShiftNanos);

    public void SetCtimeAndMtime(ref FileAttributes file)
    {
        SetCtime(ref file);
        file.MtimeNanos = DateNanos;
    }
}
