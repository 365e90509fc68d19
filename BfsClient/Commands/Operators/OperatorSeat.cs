using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Membership.Joining;
using BfsCore.Model.Configuration;

namespace BfsClient.Commands.Operators;

/// <summary>
/// The place among the administrators that goes with a replica's machine. "bfs cluster create" gives each machine
/// one, named after its first replica, and keeps its key there. So that key retires with the machine.
/// </summary>
internal sealed class OperatorSeat(ClusterConfig members, int replica)
{
    private Administrators Present => members.Administrators;

    private string Name => NameOf(replica);

    /// <summary>Null if the seat is vacant, or if the machine still runs another founding replica.</summary>
    private Administrator? Holder => IsShared ? null : Find(Present, Name);

    private bool IsShared => members.Replicas.Any(other => other.Id.Value != replica && NameOf(other.Id.Value) == Name
        && other.PublicKey.Span.SequenceEqual(members.Founding.Replicas[other.Id.Value].PublicKey.Span));

    /// <summary>The replica has been replaced since its holder's key was named.</summary>
    private bool IsStale => Holder is { } holder
        && members.Changes.LastOrDefault(change => change.IsOfReplica && change.Principal == replica) is { } replacement
        && members.After(members.Changes.Where(change => change.Number < replacement.Number)).Administrators
            .IndexOf(holder.PublicKey.Span) >= 0;

    /// <summary>It had a holder, from the founding or from a later change, and has none now.</summary>
    public bool IsVacated => Find(Present, Name) is null && members.Changes.Select(change => change.Administrators)
        .Prepend(members.Founding.Administrators).Any(set => Find(set, Name) is not null);

    public string Warning => $"the key of {Name} is that of a replaced machine, and still signs changes";

    /// <summary>The commands that give the seat to the replica's present machine.</summary>
    public string HandOver =>
        $"to make replica {replica}'s operator an administrator with a new key, run \"bfs administrator key --name "
        + $"{Name}\" on its machine, and then on an administrator's: bfs administrator set "
        + string.Concat(Present.Keys.Where(a => a.Name != Name).Select(a => $"{UserText.Of(a.Name)} ")) + $"{Name}=KEY";

    /// <summary>The seats whose keys have outlived their machines.</summary>
    public static IEnumerable<OperatorSeat> Stale(ClusterConfig members) =>
        members.Replicas.Select(r => new OperatorSeat(members, r.Id.Value)).Where(seat => seat.IsStale)
            .DistinctBy(seat => seat.Name);

    /// <summary>The machine that has an administrator's key; null unless that is a present replica's seat.</summary>
    public static string? HostOf(ClusterConfig members, Administrator holder) =>
        members.Replicas.FirstOrDefault(r => FoundingInvitation.OperatorName(r.Id.Value) == holder.Name) is { } replica
            && !new OperatorSeat(members, replica.Id.Value).IsStale ? replica.Host : null;

    /// <summary>A draft with the retirement that goes with it, in the order in which they must take effect.</summary>
    public static MemberChange[] WithRetirement(ClusterConfig members, MemberChange draft)
    {
        if (draft.Kind is not (ChangeKind.Member or ChangeKind.Invitation) || draft.Principal >= Limits.FirstClientId
            || new OperatorSeat(members, draft.Principal).Retirement() is not { } retirement)
        {
            return [draft];
        }
        // A change of administrators withdraws all invitations.
        return draft.Kind == ChangeKind.Invitation ? [retirement, draft] : [draft, retirement];
    }

    /// <summary>Says what is left to do after the replica has been replaced.</summary>
    public void Report()
    {
        if (IsStale)
        {
            Output.Warn($"warning: {Warning}: {HandOver}");
        }
        else if (IsVacated)
        {
            Output.Say($"the key of {Name} is retired; {HandOver}");
        }
    }

    /// <returns>Null if too few would be left to sign: the number of signatures is never lowered unasked.</returns>
    private MemberChange? Retirement() => Holder is { } holder && Present.Keys.Count > Present.Threshold
        ? ChangeOf.Administrators(Present with { Keys = [.. Present.Keys.Where(a => a.Name != holder.Name)] }) : null;

    private string NameOf(int id)
    {
        ClusterConfig founding = members.Founding;
        int first = founding.Replicas.First(r => r.Host == founding.Replicas[id].Host).Id.Value;
        bool HasSeat(int one) => Find(founding.Administrators, FoundingInvitation.OperatorName(one)) is not null;
        return FoundingInvitation.OperatorName(!HasSeat(id) && HasSeat(first) ? first : id);
    }

    private static Administrator? Find(Administrators set, string name) => set.Keys.FirstOrDefault(a => a.Name == name);
}
