using BfsCore.Engine.Core;
using BfsCore.Engine.Execution;
using BfsCore.Engine.Ordering;
using BfsCore.Engine.Requests;
using BfsCore.Engine.Status;
using BfsCore.Engine.Views;
using BfsCore.Messages;

namespace BfsCore.Engine.Recovery;

/// <summary>
/// Refreshes the session keys every T_k (§4.3.1), and takes those of others. With the old keys go all messages outside
/// complete certificates, so no certificate has a vote from a replica that was faulty more than 2T_k ago. The status
/// protocol brings back what is still needed (§5.2, pitfall 37).
/// </summary>
internal sealed class SessionKeys(ReplicaCore core, CheckpointVotes checkpointVotes, RequestAuthenticator authenticator,
    Agreement agreement, Backlog backlog, StatusSchedule schedule, StatusSender status, CommittedClaims claims,
    ViewChangeStore viewChanges)
{
    /// <summary>A due refresh waits up to a quarter of T_k for a moment when nothing is in flight.</summary>
    private const int GracePart = 4;
    private const long RetryMicros = 5_000;

    /// <summary>A client's keys expire after so many T_k.</summary>
    private const int ClientKeyPeriods = 3;

    private long _refreshedMicros;

    /// <summary>The T_k that the deadline was set for.</summary>
    private long _scheduledPeriodMicros;

    public long DeadlineMicros { get; private set; } = long.MaxValue;

    private long PeriodMicros => core.Settings.KeyRefreshMillis * 1000L;

    public void Start()
    {
        core.Agenda.TakeKeyRefresh();
        Refresh();
        core.Keys.RequestMissingKeys(core.NowMicros);
    }

    public void Tick()
    {
        if (_scheduledPeriodMicros != PeriodMicros)
        {
            Schedule();
        }
        if (!core.Agenda.TakeKeyRefresh() && !IsDue())
        {
            return;
        }
        Refresh();
        agreement.DiscardIncompleteCertificates();
        checkpointVotes.KeepOnly(core.Id);
        claims.Clear();
        viewChanges.DiscardIncomplete();
        if (backlog.Exists)
        {
            schedule.Reset();
            status.Send();
        }
    }

    public void OnNewKey(ReadOnlySpan<byte> message)
    {
        if (NewKey.IsOfOtherGeneration(message, out int principal))
        {
            core.Inbox.Drop(DropReason.OtherGeneration, principal);
            return;
        }
        if (!NewKey.TryParse(message, core.N, out NewKey newKey))
        {
            core.Inbox.Drop(DropReason.Malformed);
            return;
        }
        int client = core.Config.ClientIndex(new ClientId(newKey.Principal));
        if (!core.Keys.OnNewKey(newKey, core.Inbox.Source, core.NowMicros))
        {
            core.Inbox.Drop(DropReason.StaleKey, newKey.Principal);
        }
        else if (client >= 0)
        {
            authenticator.PenaltyOf(client).Forgive(core.NowMicros);
            agreement.OnNewClientKeys(client);
            core.Peers.NotifyOfReplacements(client);
        }
        else
        {
            viewChanges.ForgetFarView(new ReplicaId(newKey.Principal));
        }
    }

    public void OnKeyRequest(ReadOnlySpan<byte> message)
    {
        if (!KeyRequest.TryParse(message, out KeyRequest request))
        {
            core.Inbox.Drop(DropReason.Malformed);
        }
        else if (request.Principal < core.N)
        {
            core.Inbox.RequestKeys(request.Principal);
        }
    }

    private bool IsDue()
    {
        if (core.NowMicros < DeadlineMicros)
        {
            return false;
        }
        DeadlineMicros = core.NowMicros + RetryMicros;
        return !backlog.Exists || core.NowMicros >= _refreshedMicros + PeriodMicros + (PeriodMicros / GracePart);
    }

    private void Schedule()
    {
        _scheduledPeriodMicros = PeriodMicros;
        DeadlineMicros = PeriodMicros == 0 ? long.MaxValue : _refreshedMicros + PeriodMicros;
    }

    private void Refresh()
    {
        _refreshedMicros = core.NowMicros;
        Schedule();
        if (PeriodMicros > 0)
        {
            core.Keys.ForgetClientKeysBefore(core.NowMicros - (ClientKeyPeriods * PeriodMicros));
        }
        core.Counters.KeysChosen++;
        core.Observations.OnNewKeys();
        core.Keys.Refresh();
    }
}
