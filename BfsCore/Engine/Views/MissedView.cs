using BfsCore.Engine.Core;
using BfsCore.Model;

namespace BfsCore.Engine.Views;

/// <summary>
/// Lets the status of replicas that work in a view stand in for their VIEW-CHANGEs. Those may not exist: a non-voting
/// replica sends none, and a rebuilt one has lost its own. This replica would stay outside until the next view change.
/// </summary>
internal sealed class MissedView(ReplicaCore core)
{
    /// <summary>Existing VIEW-CHANGEs arrive within this time, in answer to this replica's status.</summary>
    private const long PatienceMicros = StatusSchedule.IdleStatusMicros;

    /// <summary>An older report may be from a replica that was faulty then.</summary>
    private const long ExpiryMicros = 3 * StatusSchedule.IdleStatusMicros;

    /// <summary>The view in each replica's last STATUS-ACTIVE, and when it first and last named that.</summary>
    private readonly (View View, long FirstMicros, long LastMicros)[] _reports = new (View, long, long)[core.N];

    /// <summary>A replica that is stuck outside its view sends a STATUS-PENDING before each STATUS-ACTIVE.</summary>
    public void NotePending(ReplicaId from) => _reports[from.Value] = default;

    public void NoteActive(ReplicaId from, View view)
    {
        if (core.Mode.IsEstimating)
        {
            // It drops the messages that would let it enter a view.
            return;
        }
        ref (View View, long FirstMicros, long LastMicros) report = ref _reports[from.Value];
        report = (view, view == report.View ? report.FirstMicros : core.NowMicros, core.NowMicros);
        if (view > core.View.Current && WorkingFrom(core.View.Current.Next) is var ahead
            && ahead.Length >= core.Quorums.Weak)
        {
            core.Agenda.PostLeave(ahead.Min(), ViewChangeReason.OthersLeft);
        }
        else if (!core.View.IsActive && core.Mode.IsVoting
            && WorkingFrom(core.View.Current).Length >= core.Quorums.RestOfQuorum)
        {
            // Nobody may be able to vouch for what the NEW-VIEW names. The others then follow into the next view.
            core.Timeouts.ExpectNewView(core.NowMicros);
        }
    }

    /// <summary>The view of each replica that works in this one or a later one.</summary>
    private View[] WorkingFrom(View first) => [.. _reports
        .Where(report => report.View >= first && report.LastMicros - report.FirstMicros >= PatienceMicros
            && core.NowMicros - report.LastMicros <= ExpiryMicros)
        .Select(report => report.View)];
}
