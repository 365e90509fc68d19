using BfsCore.Messages;
using BfsCore.Messages.Authentication;
using BfsCore.Messages.Members;
using BfsCore.Model.Configuration;

namespace BfsCore.Engine.Core;

/// <summary>
/// The members whose keys and addresses are in use: those that the host knew at the start, and every durable change
/// since. They may be ahead of the replicated state, and never affect execution.
/// </summary>
internal sealed class Peers(ReplicaId id, ClusterConfig config, ReplicaKeys keys, INetwork network, Outbox outbox)
{
    public ClusterConfig Applied { get; private set; } = config;

    /// <summary>Another machine has taken this replica's place.</summary>
    public bool IsReplaced { get; private set; }

    public bool IsApplied(MemberChange change) => Applied.FindChange(change.Number) is { } applied
        && (ReferenceEquals(applied, change) || applied.Digest == change.Digest);

    /// <summary>
    /// Whether a replica's request names the incarnation whose key is in use, or none, as earlier builds do. A machine
    /// that is about to be replaced must not get a request ordered in its successor's name. The same holds for clients.
    /// </summary>
    public bool NamesCurrentIncarnation(in Request request) => request.Client.Value >= Applied.N
        ? keys.IsOfHolder(Applied.ClientIndex(request.Client), request.Session)
        : request.Session == 0
            || request.Session == MemberChain.Incarnation(Applied, new ReplicaId(request.Client.Value));

    /// <returns>The other replicas that have a new machine now.</returns>
    public List<ReplicaId> Apply(MemberChange change)
    {
        ClusterConfig before = Applied;
        // A power failure has undone another change with this number, and those that followed it.
        bool displaces = before.FindChange(change.Number) is not null;
        Applied = change.Number > before.LastNumber ? before.Then([change])
            : before.After([.. before.Changes.Where(c => !displaces || c.Number < change.Number), change]);
        var replaced = new List<ReplicaId>();
        foreach (ReplicaInfo successor in MemberChain.Replaced(before, Applied))
        {
            if (successor.Id == id)
            {
                IsReplaced = true;
                continue;
            }
            keys.Replace(successor.Id.Value, successor.PublicKey);
            network.Move(successor.Id, successor.Host, successor.Port);
            replaced.Add(successor.Id);
        }
        foreach (ReplicaInfo moved in MemberChain.Moved(before, Applied).Where(replica => replica.Id != id))
        {
            network.Move(moved.Id, moved.Host, moved.Port);
        }
        ReplaceClients(before);
        for (int client = 0; ConcernsClients(change) && client < Applied.Clients.Count; client++)
        {
            Notify(client, change);
        }
        return replaced;
    }

    /// <summary>Uses the state's registry. Until then, only the records in the host's files are known.</summary>
    public void Apply(ClientRegistry registry)
    {
        ClusterConfig before = Applied;
        Applied = before.With(registry);
        if (!ReferenceEquals(before, Applied))
        {
            ReplaceClients(before);
        }
    }

    /// <summary>A client that begins a session may know only replicas that were replaced long ago.</summary>
    public void NotifyOfReplacements(int client)
    {
        foreach (MemberChange change in Applied.Changes.Where(c => c.IsOfReplica || c.Kind == ChangeKind.Address))
        {
            Notify(client, change);
        }
    }

    /// <summary>Clients learn of other changes with their next check.</summary>
    private static bool ConcernsClients(MemberChange change) =>
        change.IsOfReplica || change.Kind is ChangeKind.Address or ChangeKind.Settings or ChangeKind.Administrators;

    private void ReplaceClients(ClusterConfig before)
    {
        foreach ((ClientInfo was, ClientInfo now) in before.Clients.Zip(Applied.Clients))
        {
            if (was.Generation != now.Generation || !was.PublicKey.Span.SequenceEqual(now.PublicKey.Span))
            {
                keys.Replace(was, now);
            }
        }
    }

    private void Notify(int client, MemberChange change)
    {
        int size = MemberMessage.Write(outbox.Buffer, id, change.Number, change.Digest, change.Bytes.Span);
        outbox.Notify(client, outbox.Buffer.AsSpan(0, size), MemberMessage.HeaderBytes);
    }
}
