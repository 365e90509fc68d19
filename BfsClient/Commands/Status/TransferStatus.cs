using BfsClient.Commands.Terminal;
using BfsCore.Net.Calls;
using BfsCore.State;
using static System.FormattableString;

namespace BfsClient.Commands.Status;

/// <summary>A replica's state transfer, by its own word. What is null is not known.</summary>
/// <param name="Pages">Fetched since the transfer or the replica's process began.</param>
/// <param name="PagesLeft">An estimate, which may rise.</param>
/// <param name="StalledMicros">Since it last advanced; zero while it does.</param>
internal sealed record TransferStatus(long Pages, long? PagesLeft, long? BytesPerSecond, long? StalledMicros)
{
    /// <summary>A shorter pause may be a save, or a change of the replica that supplies the pages.</summary>
    private const long StallMicros = 60_000_000;

    public long Bytes => Pages * PagedState.PageBytes;

    public long? BytesLeft => PagesLeft * PagedState.PageBytes;

    public int? Percent => PagesLeft is { } left && Pages + left > 0 ? Claimed.Percent(Pages, Pages + left) : null;

    public bool IsStalled => StalledMicros >= StallMicros;

    /// <summary>At the present rate, and without what clients write meanwhile.</summary>
    public long? MicrosLeft => BytesLeft is { } left && BytesPerSecond is > 0 and { } rate
        ? (long)Math.Min(left * 1e6 / rate, Claimed.Max) : null;

    /// <summary>As in "12 GiB of about 40 GiB (30 %), 110.0 MB/s, 5 min left".</summary>
    public string Text
    {
        get
        {
            string text = Percent is { } percent
                ? $"{ByteSize.Text(Bytes)} of about {ByteSize.Text(TotalBytes)} ({percent} %)"
                : $"{ByteSize.Text(Bytes)} so far";
            if (IsStalled)
            {
                return $"{text}, no progress for {TimeText.Of(StalledMicros!.Value)}";
            }
            if (BytesPerSecond is > 0 and { } rate)
            {
                // In the unit of transferMegabytesPerSecond.
                text += Invariant($", {rate / 1e6:F1} MB/s");
            }
            return MicrosLeft is { } left ? $"{text}, {TimeText.Of(left)} left" : text;
        }
    }

    private long TotalBytes => Claimed.Count(Pages + (PagesLeft ?? 0)) * PagedState.PageBytes;

    /// <param name="figures">Null if they did not arrive.</param>
    /// <returns>Null if the replica fetches nothing.</returns>
    public static TransferStatus? Of(MonitorAnswer? answer, ReplicaFigures? figures)
    {
        if (answer is not { TransferTarget: > 0 } known)
        {
            return null;
        }
        return new TransferStatus(Claimed.Count(known.TransferPages), PagesLeftOf(known, figures),
            Claimed.Count(figures, Figure.TransferBytesPerSecond),
            Claimed.Count(figures, Figure.TransferStalledMicros));
    }

    private static long? PagesLeftOf(MonitorAnswer answer, ReplicaFigures? figures)
    {
        if (figures is null)
        {
            return answer.TransferUnknown == 0 ? Claimed.Count(answer.TransferMissing) : null;
        }
        // Zero does not mean done: the replica may still be comparing or clearing pages.
        return Claimed.Count(figures, Figure.TransferPagesLeft) is > 0 and var left ? left : null;
    }
}
