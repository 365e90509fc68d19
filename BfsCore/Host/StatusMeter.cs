using BfsCore.Engine.Views;
using BfsCore.Model;
using BfsCore.Net.Calls;
using BfsCore.Replication;

namespace BfsCore.Host;

/// <summary>Makes a replica's status. It watches which peers are heard, and whether transfers advance.</summary>
internal sealed class StatusMeter(HostContext host, Replica replica, ReplicaStorage storage)
{
    private const long PeerSilenceMicros = 3_500_000;

    private readonly long[] _heardMicros = new long[host.Config.N];

    // How much transfers have done, and when that last changed.
    private long _fetchedPages;
    private long _fetchedMicros;

    public void NoteMessageFrom(SourceAddress source)
    {
        for (int i = 0; i < _heardMicros.Length; i++)
        {
            if (host.Transport.AddressOf(new ReplicaId(i)) == source)
            {
                _heardMicros[i] = host.NowMicros;
                break;
            }
        }
    }

    public void OnSecond()
    {
        long fetched = replica.Counters.PagesFetched + replica.TransferWork;
        if (fetched != _fetchedPages)
        {
            _fetchedPages = fetched;
            _fetchedMicros = host.NowMicros;
        }
    }

    /// <summary>A bit for each other replica that has not been heard for some seconds.</summary>
    public ulong SilentPeers()
    {
        ulong silent = 0;
        for (int i = 0; i < _heardMicros.Length; i++)
        {
            if (i != host.Id.Value && MicrosSince(_heardMicros[i]) > PeerSilenceMicros)
            {
                silent |= 1UL << i;
            }
        }
        return silent;
    }

    public MonitorAnswer Describe(in MonitorAnswer basic, bool isAboutToRecover)
    {
        long now = host.NowMicros;
        ViewChangeSummary change = replica.LastViewChange;
        bool isPartial = storage.Pages.IsPartial;
        return basic with
        {
            Activity = isPartial ? ReplicaActivity.Fetching : ActivityOf(replica),
            IsBlank = replica.IsBlank,
            HasNoHistory = !replica.HasHistory,
            IsPrimary = replica.IsPrimary,
            View = replica.View.Value,
            LastExecuted = replica.LastExecuted.Value,
            LastCommitted = replica.LastCommitted.Value,
            StableCheckpoint = isPartial ? 0 : replica.StableCheckpoint.Value,
            StableDigest = isPartial ? default : replica.StableDigest,
            MissingPeers = SilentPeers(),
            TransferTarget = replica.TransferTarget.Value,
            TransferPages = replica.TransferPages,
            TransferMissing = replica.TransferPagesMissing,
            TransferUnknown = (int)Math.Min(replica.TransferPartsUnknown, int.MaxValue),
            PagesChecked = storage.Saver.PagesChecked,
            PagesScrubbed = replica.Counters.PagesScrubbed,
            PagesDamaged = replica.Counters.PagesDamaged,
            PagesFetched = replica.Counters.PagesFetched,
            FilesWereDamaged = storage.WasDamaged,
            ViewChanging = !replica.ViewActive,
            ViewChanges = replica.Counters.ViewChanges,
            ViewChangeReason = change.Reason,
            ViewChangeFrom = change.From.Value,
            ViewChangeTo = change.To.Value,
            ViewChangeAgoMicros = now - change.LeftMicros,
            ViewChangeTookMicros = (change.EnteredMicros > 0 ? change.EnteredMicros : now) - change.LeftMicros,
            Recovery = isAboutToRecover
                ? new RecoveryReport { Phase = RecoveryPhase.Estimation } : replica.Recovery,
            SlowRecoveries = replica.SlowRecoveries,
            RecoveryAlarm = replica.Recovery.Phase is not (RecoveryPhase.None or RecoveryPhase.Recovered)
                && MicrosSince(_fetchedMicros) > replica.Applied.RecoveryAlarmSeconds * 1_000_000L,
        };
    }

    private static ReplicaActivity ActivityOf(Replica replica) => replica switch
    {
        { TransferTarget.Value: > 0 } => ReplicaActivity.Fetching,
        { Diverged: true } => ReplicaActivity.Diverged,
        { IsSilent: true, Recovery.Phase: RecoveryPhase.None or RecoveryPhase.Recovered } => ReplicaActivity.Silent,
        _ => ReplicaActivity.Active,
    };

    /// <summary>An event that has not happened yet counts from the start.</summary>
    private long MicrosSince(long eventMicros) => host.NowMicros - Math.Max(eventMicros, host.StartMicros);
}
