using BfsCore.Host.Chunks.Store;
using BfsCore.Host.Sessions;
using BfsCore.Hosting;
using BfsCore.Hosting.Net;
using BfsCore.Net.Calls;
using BfsCore.Replication;
using BfsCore.State;

namespace BfsCore.Host;

/// <summary>Measures and collects a replica's <see cref="ReplicaFigures"/>.</summary>
/// <param name="replica">Null for an unreplicated server, which only saves.</param>
internal sealed class FigureMeter(UdpTransport transport, EventLoop loop, Replica? replica, StateSaver saver,
    Func<ScrubProgress> scrubbing, ChunkStore? chunks, SessionAnswers? sessions)
{
    private readonly TransferMeter _transfer = new();
    private readonly TransferMeter _repair = new();
    private long? _unsavedSinceMicros;
    private long? _failingSinceMicros;

    public long ReceivedBytes { get; set; }

    private bool IsFetching => replica?.TransferTarget.Value > 0;

    public void OnSecond()
    {
        long now = loop.Now.MonotonicMicros;
        _transfer.Add(IsFetching ? new TransferCounts(replica!.TransferPages, replica.TransferWork) : null, now);
        NoteSaves(now);
        ChunkHealth health = chunks?.Health ?? default;
        long repaired = health.RepairedBytes / PagedState.PageBytes;
        _repair.Add(health.MissingBytes > health.LostBytes ? new TransferCounts(repaired, repaired) : null, now);
    }

    public void AddTo(CallServer calls) => calls.On(Questions.Figures, (_, _) => Collect(loop.Now));

    private void NoteSaves(long nowMicros)
    {
        bool isUnsaved = replica is { ImageNeeded: true } && !IsFetching;
        _unsavedSinceMicros = isUnsaved ? _unsavedSinceMicros ?? nowMicros : null;
        _failingSinceMicros = saver.Failures > 0 ? _failingSinceMicros ?? nowMicros : null;
    }

    private ReplicaFigures Collect(Instant now)
    {
        NoteSaves(now.MonotonicMicros);
        var figures = new ReplicaFigures
        {
            [Figure.FetchedUnsavedMicros] = now.MonotonicMicros - _unsavedSinceMicros,
            [Figure.SavesFailingMicros] = now.MonotonicMicros - _failingSinceMicros,
            [Figure.ReceivedBytes] = ReceivedBytes,
            [Figure.SentToClientsBytes] = transport.BytesSentToClients,
            [Figure.ClientsMounted] = sessions?.ClientsMounted,
        };
        if (replica is null)
        {
            return figures;
        }
        if (IsFetching)
        {
            figures[Figure.TransferPagesLeft] = replica.TransferPagesLeft;
            figures[Figure.TransferBytesPerSecond] = _transfer.BytesPerSecond;
            figures[Figure.TransferStalledMicros] = _transfer.StalledMicros;
        }
        AddScrubbing(figures, replica.Applied, DateTime.UnixEpoch.AddTicks(now.WallNanos / 100));
        if (chunks is not null)
        {
            AddChunks(figures, replica.Applied, chunks.Health);
        }
        if (sessions?.RecentFacts() is { } facts)
        {
            AddDrive(figures, facts, now.WallNanos);
        }
        return figures;
    }

    private static void AddDrive(ReplicaFigures figures, DriveFacts facts, long nowNanos)
    {
        figures[Figure.Sealed] = facts.IsSealed ? 1 : 0;
        figures[Figure.Snapshots] = facts.Snapshots;
        figures[Figure.NewestSnapshotAgeMicros] =
            facts.NewestSnapshotNanos == 0 ? null : (nowNanos - facts.NewestSnapshotNanos) / 1000;
        figures[Figure.SnapshotPeriodMicros] =
            facts.SnapshotPeriodSeconds == 0 ? null : facts.SnapshotPeriodSeconds * TimeSpan.MicrosecondsPerSecond;
        figures[Figure.SnapshotBytes] = facts.SnapshotBytes;
        figures[Figure.Quotas] = facts.Quotas;
        figures[Figure.FullestQuotaPercent] = facts.FullestQuotaPercent;
        figures[Figure.EncryptedDirectories] = facts.Encryption?.Directories;
        figures[Figure.EncryptedWithFormerClients] = facts.Encryption?.WithFormerClients;
        figures[Figure.EncryptedWithoutClients] = facts.Encryption?.WithoutClients;
    }

    private void AddChunks(ReplicaFigures figures, ClusterConfig settings, ChunkHealth health)
    {
        figures[Figure.DataLayout] = (int)settings.Data;
        figures[Figure.ChunkBytes] = health.Bytes;
        // Until it knows better, it assumes chunks of the layout in force.
        figures[Figure.ChunkDataFragments] =
            Math.Max(health.DataFragments, health.IsKnown ? 0 : settings.DataFragments);
        figures[Figure.ChunksMissingBytes] = health.IsKnown ? health.MissingBytes : null;
        figures[Figure.ChunksLostBytes] = health.LostBytes;
        figures[Figure.ChunksLagMicros] = health.LagMicros;
        figures[Figure.ChunksRepairedBytes] = health.RepairedBytes;
        figures[Figure.FragmentsDamaged] = health.Damaged;
        figures[Figure.RepairBytesPerSecond] = _repair.BytesPerSecond;
        figures[Figure.RepairStalledMicros] = _repair.StalledMicros;
    }

    private void AddScrubbing(ReplicaFigures figures, ClusterConfig settings, DateTime now)
    {
        ScrubProgress scrub = scrubbing();
        if (settings.ScrubPagesPerSecond > 0)
        {
            figures[Figure.ScrubPeriodMicros] = settings.ScrubHours * TimeSpan.MicrosecondsPerHour;
        }
        figures[Figure.ScrubPagesChecked] = scrub.PagesChecked;
        figures[Figure.ScrubPagesInPass] = scrub.PagesInPass;
        figures[Figure.ScrubBeganAgoMicros] = MicrosSince(scrub.Began);
        figures[Figure.LastScrubBeganAgoMicros] = MicrosSince(scrub.LastBegan);
        figures[Figure.LastScrubEndedAgoMicros] = MicrosSince(scrub.LastCompleted);

        long? MicrosSince(DateTime? time) => (now - time)?.Ticks / TimeSpan.TicksPerMicrosecond;
    }
}
