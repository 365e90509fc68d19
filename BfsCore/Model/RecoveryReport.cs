namespace BfsCore.Model;

/// <summary>The progress of a recovery (§4.3.2, Table 8.11).</summary>
internal enum RecoveryPhase
{
    /// <summary>This replica was not started to recover.</summary>
    None,

    /// <summary>Asking the others how far they are (QUERY-STABLE), under new keys.</summary>
    Estimation,

    /// <summary>The recovery request is being agreed on.</summary>
    Request,

    /// <summary>State is checked and fetched until a checkpoint at the recovery point is stable.</summary>
    CheckAndFetch,

    /// <summary>Done: at the recovery point the state is known to be right.</summary>
    Recovered,
}

/// <summary>A recovery, in progress or finished.</summary>
/// <param name="Bound">H_M: nothing above it was retained from before the restart; 0 until it is known.</param>
/// <param name="RequestSeq">n_R: where the recovery request was executed; 0 until it is known.</param>
/// <param name="Point">H: recovered when a checkpoint with this number is stable; 0 until it is known.</param>
/// <param name="ViewBefore">The view that the replica believed in when it started.</param>
/// <param name="ViewAfter">The view that it found valid (§4.3.2); the present one until then.</param>
internal readonly record struct RecoveryReport(RecoveryPhase Phase, SeqNum Bound, SeqNum RequestSeq, SeqNum Point,
    View ViewBefore, View ViewAfter,
    long EstimationMicros, long RequestMicros, long CheckAndFetchMicros);
