using BfsCore.Crypto;
using BfsCore.Net.Calls;

namespace BfsCore.Membership.Joining;

/// <summary>What came of asking one replica.</summary>
/// <param name="State">Null if it did not answer, or stopped answering.</param>
/// <param name="Members">Verified; null in the state Open if it sent something else.</param>
internal sealed record WelcomeResult(ReplicaInfo Contact, WelcomeState? State, ClusterConfig? Members = null);

/// <summary>Fetches the <see cref="Welcome"/> for an invitation. One correct replica is enough.</summary>
/// <param name="key">The private key that the invitation's change names.</param>
/// <param name="timeout">How long a query is retransmitted.</param>
internal sealed class WelcomeDownload(MemberInvitation invitation, KeySigner key, TimeSpan timeout)
{
    /// <summary>Queries in flight to one replica.</summary>
    private const int Window = 16;

    /// <summary>Bounds how long a faulty replica can delay an error message.</summary>
    private static readonly TimeSpan MaxDuration = TimeSpan.FromMinutes(2);

    private readonly UInt128 _tag = WelcomeProtocol.TagOf(key.PublicKey);
    private readonly Lock _agreeing = new();

    /// <summary>Asks all contacts at once, until one has supplied the members or all have failed to.</summary>
    public async Task<IReadOnlyList<WelcomeResult>> RunAsync()
    {
        using var ending = new CancellationTokenSource(MaxDuration);
        List<WelcomeResult> results = [];
        await foreach (Task<WelcomeResult> download in Task.WhenEach(
            invitation.Contacts.Select(contact => DownloadAsync(contact, ending.Token))).ConfigureAwait(false))
        {
            results.Add(await download.ConfigureAwait(false));
            if (results[^1].Members is not null)
            {
                break;
            }
        }
        // The caller may dispose of the key while the other downloads wind down.
        await ending.CancelAsync().ConfigureAwait(false);
        lock (_agreeing)
        {
            return results;
        }
    }

    private async Task<WelcomeResult> DownloadAsync(ReplicaInfo contact, CancellationToken ending)
    {
        (byte[] Point, JoinCipher? Cipher) last = ([], null);
        WelcomePart? first = await AskAsync(0).ConfigureAwait(false);
        if (first is not { State: WelcomeState.Open, TotalBytes: > 0 and <= Welcome.MaxBytes, Bytes.IsEmpty: false })
        {
            return new WelcomeResult(contact, first?.State);
        }
        List<byte> bytes = [.. first.Bytes.Span];
        int step = first.Bytes.Length;
        foreach (int[] window in Enumerable.Range(1, (first.TotalBytes - 1) / step).Chunk(Window))
        {
            foreach (WelcomePart? part in await Task.WhenAll(window.Select(i => AskAsync(i * step)))
                .ConfigureAwait(false))
            {
                if (part is not { State: WelcomeState.Open } || part.Bytes.Length > step)
                {
                    return new WelcomeResult(contact, part?.State);
                }
                bytes.AddRange(part.Bytes.Span);
            }
        }
        return new WelcomeResult(contact, WelcomeState.Open, Welcome.Read(bytes.ToArray(), invitation));

        Task<WelcomePart?> AskAsync(int offset) => ending.IsCancellationRequested ? Task.FromResult<WelcomePart?>(null)
            : MonitorClient.ExchangeAsync(contact, WelcomeProtocol.QueryBytes, timeout,
                (message, nonce) => WelcomeProtocol.WriteQuery(message, nonce, _tag, offset),
                (message, nonce) => WelcomeProtocol.ReadAnswer(message, nonce, CipherFor));

        JoinCipher? CipherFor(byte[] point)
        {
            lock (_agreeing)
            {
                if (!ending.IsCancellationRequested && !point.AsSpan().SequenceEqual(last.Point))
                {
                    last = (point, WelcomeProtocol.Agree(key, point));
                }
                return last.Cipher;
            }
        }
    }
}
