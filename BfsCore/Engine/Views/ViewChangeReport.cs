using BfsCore.Engine.Core;
using BfsCore.Model;

namespace BfsCore.Engine.Views;

/// <summary>A view change as one replica saw it.</summary>
/// <param name="From">The last view in which it took part.</param>
/// <param name="To">The view it left for: the last of them if several failed.</param>
/// <param name="LeftMicros">When it left <paramref name="From"/>, monotonic.</param>
/// <param name="EnteredMicros">When it entered <paramref name="To"/>, monotonic; 0 while it has not.</param>
internal readonly record struct ViewChangeSummary(View From, View To, ViewChangeReason Reason, long LeftMicros,
    long EnteredMicros);

/// <summary>Records view changes for operators; it has no effect on the protocol.</summary>
internal sealed class ViewChangeReport(ReplicaClock clock, ViewState view, IReplicaEvents events)
{
    public ViewChangeSummary Last { get; private set; }

    /// <summary>To be called before the view changes. A replica may have been started between two views.</summary>
    public void NoteLeaving(View to, ViewChangeReason reason)
    {
        Last = view.IsActive || Last.LeftMicros == 0
            ? new ViewChangeSummary(view.Current, to, reason, clock.Micros, 0)
            : Last with { To = to, Reason = reason };
        events.ViewLeft(view.Current, to, reason);
    }

    public void NoteEntered()
    {
        Last = Last with { EnteredMicros = clock.Micros };
        events.ViewEntered(view.Current, view.Primary,
            Last.LeftMicros == 0 ? 0 : clock.Micros - Last.LeftMicros);
    }
}
