using BfsClient.Commands.Members;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Crypto;
using BfsCore.Hosting.Net;
using BfsCore.Membership;
using BfsCore.Membership.Joining;
using BfsCore.Net.Datagrams;

namespace BfsClient.Commands.Joining;

/// <summary>
/// One machine's part in the founders' exchange: it presents its cards, and asks every other founder first for its
/// keys, then for its confirmation. A machine without replicas only asks.
/// </summary>
internal sealed class FounderExchange : IDisposable
{
    private static readonly TimeSpan AnswerTimeout = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(250);

    /// <summary>After a conflict the cards stay available for so long, so that the others see it too.</summary>
    private static readonly TimeSpan ConflictLinger = TimeSpan.FromSeconds(2);

    private readonly FoundingInvitation _invitation;
    private readonly FounderRoll _roll;
    private readonly ClusterConfig _outline;
    private readonly KeySigner? _administrator;
    private readonly Dictionary<ReplicaId, KeySigner> _keys = [];
    private readonly Dictionary<ReplicaId, FounderListener> _listeners = [];

    /// <param name="own">This machine's replicas, with their listen addresses. Their keys are pending.</param>
    /// <param name="administratorKey">The file of this operator's key, if operators are administrators.</param>
    public FounderExchange(FoundingInvitation invitation, PendingJoin pending, FounderRoll roll, ReplicaInfo[] own,
        string? administratorKey)
    {
        (_invitation, _roll, _outline) = (invitation, roll, Placement.With(invitation.Outline(), own));
        try
        {
            _administrator = administratorKey is null ? null : KeyFiles.Open(administratorKey);
            foreach (ReplicaInfo replica in own)
            {
                _keys[replica.Id] = KeyFiles.Open(pending.Files.ReplicaKey(replica.Id));
                _listeners[replica.Id] = Listen(replica);
            }
        }
        catch
        {
            Dispose();
            throw;
        }
    }

    /// <summary>Returns the cluster when all founders have confirmed it.</summary>
    /// <param name="say">Gets a line whenever those that are waited for change.</param>
    /// <exception cref="CommandException">The founders disagree, or the invitation has expired.</exception>
    public async Task<ClusterConfig> RunAsync(Action<string> say, CancellationToken cancellation = default)
    {
        var protocol = new FoundingProtocol(_invitation.Secret);
        for (string said = ""; ; await Task.Delay(PollInterval, cancellation).ConfigureAwait(false))
        {
            foreach (FounderCard? card in await Task.WhenAll(Unconfirmed().Where(r => !_keys.ContainsKey(r.Id))
                .Select(r => protocol.AskAsync(_invitation, r, AnswerTimeout))).ConfigureAwait(false))
            {
                if (card is not null)
                {
                    _roll.Take(card);
                }
            }
            Confirm();
            if (_roll.Conflict() is { } conflict)
            {
                await Task.Delay(ConflictLinger, cancellation).ConfigureAwait(false);
                throw new CommandException(conflict);
            }
            if (!Unconfirmed().Any())
            {
                return _roll.Cluster!;
            }
            RequireUnexpired(_invitation, mayFinish: _roll.Cluster is not null || _keys.Count == 0);
            if (Awaited() is var awaited && awaited != said)
            {
                say(said = awaited);
            }
        }
    }

    /// <param name="mayFinish">This machine takes no new place, so the grace period applies.</param>
    public static void RequireUnexpired(FoundingInvitation invitation, bool mayFinish)
    {
        if (DateTimeOffset.UtcNow > invitation.Expires + (mayFinish ? FoundingInvitation.Grace : TimeSpan.Zero))
        {
            throw new CommandException($"this invitation expired at {Expiry.Text(invitation.Expires)}, by this "
                + $"machine's clock, which shows {Expiry.Text(DateTimeOffset.UtcNow)}. Correct the clock if it is "
                + "wrong, or ask for a new invitation (bfs cluster create)");
        }
    }

    public void Dispose()
    {
        IDisposable?[] all = [.. _listeners.Values, .. _keys.Values, _administrator];
        Array.ForEach(all, part => part?.Dispose());
    }

    private FounderListener Listen(ReplicaInfo replica)
    {
        _roll.Take(Sign(replica.Id, fingerprint: default));
        try
        {
            return new FounderListener(_outline, _invitation.Secret, _roll[replica.Id]!);
        }
        catch (TransportException e)
        {
            throw Placement.CannotListen(replica, e);
        }
    }

    private void Confirm()
    {
        foreach (ReplicaId id in _keys.Keys.Where(id => _roll.Cluster is not null && !_roll.HasConfirmed(id)))
        {
            _roll.Take(Sign(id, ClusterFingerprint.Of(_roll.Cluster!)));
            _listeners[id].Present(_roll[id]!);
        }
    }

    private FounderCard Sign(ReplicaId id, in Digest fingerprint) =>
        FounderCard.Sign(_invitation, id, _keys[id], _administrator, fingerprint);

    private IEnumerable<ReplicaInfo> Unconfirmed() => _outline.Replicas.Where(r => !_roll.HasConfirmed(r.Id));

    private string Awaited()
    {
        ReplicaInfo[] absent = [.. _outline.Replicas.Where(r => _roll[r.Id] is null)];
        return absent.Length > 0 ? $"waiting for {Names(absent)} to join"
            : $"waiting for {Names(Unconfirmed())} to reach all the others and confirm";

        static string Names(IEnumerable<ReplicaInfo> replicas) => string.Join(", ", replicas.Select(r =>
            HostName.Of(r.Host).Addresses is [] ? $"{r.Host} (the name does not resolve)"
                : $"{r.Host} (UDP and TCP port {r.Port})"));
    }
}
