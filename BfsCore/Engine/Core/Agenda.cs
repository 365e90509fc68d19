using BfsCore.Model;

namespace BfsCore.Engine.Core;

/// <summary>
/// Events that components post for those above them. They take effect when the present input has been handled, so no
/// handler sees the view change under it.
/// </summary>
internal sealed class Agenda
{
    private (View View, ViewChangeReason Reason)? _leave;
    private bool _viewChangeInput;
    private bool _marksMoved;
    private bool _keyRefresh;

    public bool HasViewWork => _leave is not null || _viewChangeInput;

    /// <summary>The replica is to leave for this view; the highest posted one wins.</summary>
    public void PostLeave(View view, ViewChangeReason reason)
    {
        if (_leave is null || view > _leave.Value.View)
        {
            _leave = (view, reason);
        }
    }

    /// <summary>Something has arrived that may let a view change complete.</summary>
    public void PostViewChangeInput() => _viewChangeInput = true;

    /// <summary>As <see cref="PostViewChangeInput"/>, but only at the next tick: the host saves first.</summary>
    public void PostMarksMoved() => _marksMoved = true;

    public void PostKeyRefresh() => _keyRefresh = true;

    public (View View, ViewChangeReason Reason)? TakeLeave() => Take(ref _leave);

    public bool TakeViewChangeInput() => Take(ref _viewChangeInput);

    public bool TakeMarksMoved() => Take(ref _marksMoved);

    public bool TakeKeyRefresh() => Take(ref _keyRefresh);

    private static T? Take<T>(ref T? posted)
    {
        T? taken = posted;
        posted = default;
        return taken;
    }
}
