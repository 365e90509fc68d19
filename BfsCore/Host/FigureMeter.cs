using BfsCore.Hosting;
using BfsCore.Hosting.Net;
using BfsCore.Net.Calls;
using BfsCore.Replication;

namespace BfsCore.Host;

/// <summary>Measures and collects a replica's <see cref="ReplicaFigures"/>.</summary>
/// <param name="replica">Null for an unreplicated server, which only saves.</param>
internal sealed class FigureMeter(UdpTransport transport, EventLoop loop, Replica? replica, StateSaver saver,
    Func<ScrubProgress> scrubbing, IServicePart[] parts)
{
    private readonly TransferMeter _transfer = new();
    private long? _unsavedSinceMicros;
    private long? _failingSinceMicros;

    public long ReceivedBytes { get; set; }

    private bool IsFetching => replica?.TransferTarget.Value > 0;

    public void OnSecond()
    {
        long now = loop.Now.MonotonicMicros;
        _transfer.Add(IsFetching ? new TransferCounts(replica!.TransferPages, replica.TransferWork) : null, now);
        NoteSaves(now);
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
        foreach (IServicePart part in parts)
        {
            part.AddFigures(figures, now);
        }
        return figures;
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
