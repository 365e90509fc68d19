using BfsCore.Engine.Core;
using BfsCore.Messages;

namespace BfsCore.Engine.Views;

/// <summary>The VIEW-CHANGE messages of all replicas, this one's included, and which of them can be believed.</summary>
internal sealed class ViewChangeStore(ReplicaCore core, ViewChangeProofs proofs)
{
    private readonly ViewChangeRecord[] _records = NewRecords(core.N);

    /// <summary>
    /// Per replica, a VIEW-CHANGE that f backups must vouch for (§3.2.4): its authenticator is wrong here, its sender
    /// told the new primary something else, or it is this replica's own from before a restart.
    /// </summary>
    private readonly ViewChangeRecord[] _unproven = NewRecords(core.N);

    public ViewChangeRecord Own => _records[core.Id.Value];

    public ViewChangeRecord this[int replica] => _records[replica];

    /// <summary>The other replicas' messages for the current view.</summary>
    public IEnumerable<byte[]> OthersForView =>
        _records.Where(r => r != Own && r.IsFor(core.View.Current)).Select(r => r.Message);

    /// <summary>Replicas that have left for this view, or gone further and so wait for nobody here.</summary>
    public int CountLeft => _records.Count(r => r.Authentic && r.View >= core.View.Current);

    /// <summary>
    /// The highest nearby view that a replica has left this one for; the current one if there is none.
    /// </summary>
    public View FurthestNearby
    {
        get
        {
            View furthest = core.View.Current;
            foreach (ViewChangeRecord record in _records)
            {
                if (IsNearbyAhead(record) && record.View > furthest)
                {
                    furthest = record.View;
                }
            }
            return furthest;
        }
    }

    /// <summary>
    /// Where to follow a replica that left alone: to another primary, as it has just been slow or worse.
    /// </summary>
    public View ViewBehindLeavers()
    {
        View view = FurthestNearby;
        while (IsNearbyAhead(_records[view.Primary(core.N).Value]))
        {
            view = view.Next;
        }
        return view;
    }

    /// <summary>
    /// The lowest of the higher views that f+1 other replicas have left for (§2.3.5); null if fewer have.
    /// </summary>
    public View? ViewToJoin()
    {
        View[] ahead =
            [.. _records.Where(r => r != Own && r.Authentic && r.View > core.View.Current).Select(r => r.View)];
        return ahead.Length >= core.Quorums.Weak ? ahead.Min() : null;
    }

    /// <summary>Once there is a NEW-VIEW, only what it names is stored: a liar cannot displace that.</summary>
    public void AddUnproven(in ViewChange viewChange)
    {
        ReplicaId replica = viewChange.Replica;
        if (viewChange.View != core.View.Current || core.View.IsActive
            || (TryFindNamedIdentity(replica, out Digest named) && named != viewChange.Identity))
        {
            return;
        }
        // In BFT-PK nobody has to vouch for what is signed and proven.
        if (core.Format.Signed && (viewChange.Identity == _records[replica.Value].Identity
            || !core.Keys.VerifyReplica(replica, viewChange.Header, viewChange.Authenticator(core.Format))
            || !proofs.ProvesItsFacts(viewChange)))
        {
            return;
        }
        _unproven[replica.Value].Set(viewChange, [], authentic: core.Format.Signed);
        core.Agenda.PostViewChangeInput();
    }

    /// <summary>
    /// A VIEW-CHANGE that a NEW-VIEW names, if it is authentic or f backups vouch for it. The primary has vouched in
    /// the NEW-VIEW already; if it counted again, f liars could make up what others said.
    /// </summary>
    public ViewChangeFacts? FindNamed(ReplicaId replica, in Digest identity)
    {
        ViewChangeRecord received = _records[replica.Value], unproven = _unproven[replica.Value];
        if (received.IsFor(core.View.Current) && received.Identity == identity)
        {
            return received.Facts;
        }
        ulong except = (1UL << replica.Value) | core.View.SelfAndPrimary;
        bool vouched = core.Format.Signed
            ? unproven.Authentic : received.Acks.Count(identity, except) >= core.Quorums.RestOfWeak;
        return unproven.View == core.View.Current && unproven.Identity == identity && vouched ? unproven.Facts : null;
    }

    /// <summary>Whether a replica's VIEW-CHANGE needs no retransmission.</summary>
    public bool Has(ReplicaId replica) => TryFindNamedIdentity(replica, out Digest identity)
        ? FindNamed(replica, identity) is not null : _records[replica.Value].IsFor(core.View.Current);

    public void ClearAcks() => Array.ForEach(_records, r => r.Acks.Clear());

    /// <summary>A replica with new keys may be correct again: a far view must not keep it out of this one.</summary>
    public void ForgetFarView(ReplicaId replica)
    {
        if (_records[replica.Value].View.Value > core.View.Current.Value + core.N)
        {
            _records[replica.Value].Clear();
        }
    }

    /// <summary>After a key refresh: discards what is not part of a completed view change (§4.3.1).</summary>
    public void DiscardIncomplete()
    {
        foreach (ViewChangeRecord record in _records)
        {
            if (record != Own && (record.View > core.View.Current || !core.View.IsActive))
            {
                record.Clear();
            }
        }
    }

    private static ViewChangeRecord[] NewRecords(int n) =>
        [.. Enumerable.Range(0, n).Select(_ => new ViewChangeRecord(n))];

    private bool IsNearbyAhead(ViewChangeRecord record) =>
        record.Authentic && record.View > core.View.Current && record.View.Value <= core.View.Current.Value + core.N;

    private bool TryFindNamedIdentity(ReplicaId replica, out Digest identity)
    {
        identity = default;
        if (!core.View.TryGetNewView(out NewView newView))
        {
            return false;
        }
        for (int i = 0; i < newView.ViewChangeCount; i++)
        {
            (ReplicaId named, identity) = newView.ViewChangeAt(i);
            if (named == replica)
            {
                return true;
            }
        }
        return false;
    }
}
