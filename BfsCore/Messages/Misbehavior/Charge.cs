namespace BfsCore.Messages.Misbehavior;

/// <summary>A replica or a client that has seen an offense.</summary>
/// <param name="MountPoint">Of a mount on this machine; else null.</param>
internal readonly record struct Witness(int Principal, string? MountPoint = null);

internal enum ChargeState
{
    /// <summary>The accused has not been recovered since the last offense.</summary>
    Open,

    /// <summary>It has been, but too recently to tell whether that helped.</summary>
    Probation,

    /// <summary>It has been, and has behaved since. The charge is history, and needs no attention.</summary>
    Ended,
}

/// <summary>The accusations of all witnesses against one replica for one offense. Times are Unix nanoseconds.</summary>
/// <param name="IsConfirmed">It is true unless more than f replicas are faulty. Otherwise it is a claim.</param>
/// <param name="RecoveredNanos">The recovery after the last offense; 0 while the charge is open.</param>
/// <param name="EndsNanos">When it ends, or ended, without further offenses.</param>
internal sealed record Charge(int Accused, Offense Offense, bool IsConfirmed, ChargeState State, long Count,
    long FirstNanos, long LastNanos, long RecoveredNanos, long EndsNanos, IReadOnlyList<Witness> Witnesses);
