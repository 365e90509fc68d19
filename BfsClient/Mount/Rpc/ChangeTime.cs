namespace BfsClient.Mount.Rpc;

/// <summary>The time of a mutation.</summary>
/// <param name="Nanos">Its change time, which increases whatever the clocks do; 0 if unknown.</param>
/// <param name="ShiftNanos">How far that is ahead of its wall-clock date.</param>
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
