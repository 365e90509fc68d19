namespace BfsCore.Client;

/// <summary>The highest view that f+1 replicas claim to have reached: at least one of them is correct.</summary>
internal sealed class ViewTracker(int n, int weakQuorum)
{
    private readonly View[] _claimed = new View[n];
    private readonly View[] _sorted = new View[n];

    public View View { get; private set; }

    public ReplicaId Primary => View.Primary(n);

    public void Note(ReplicaId replica, View view)
    {
        if (view <= _claimed[replica.Value])
        {
            return;
        }
        _claimed[replica.Value] = view;
        _claimed.CopyTo(_sorted, 0);
        Array.Sort(_sorted);
        View reached = _sorted[n - weakQuorum];
        View = View.Max(View, reached);
    }
}
