using BfsClient.Commands.Machine;
using BfsClient.Commands.Operators;
using BfsClient.Commands.Processes;
using BfsClient.Commands.Settings;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Model.Configuration;

namespace BfsClient.Commands.Members;

/// <summary>Says that a change is in force, and what the operator must do next.</summary>
internal static class ChangeReport
{
    /// <param name="members">After the change.</param>
    public static void Print(ClusterDirectory directory, ClusterConfig members, MemberChange change)
    {
        ClusterConfig before = members.After(members.Changes.Where(c => c.Number < change.Number));
        Output.Say(change.Kind switch
        {
            ChangeKind.Member when change.IsOfReplica => OfReplica(directory, members, change),
            ChangeKind.Member when change.Revokes => $"client {change.Principal} may do nothing any more",
            ChangeKind.Member => OfClient(directory, members, change),
            ChangeKind.Address => MoveReport.Of(members, members.Replicas[change.Principal]),
            ChangeKind.Administrators => $"the administrators are now {ChangeText.Describe(members.Administrators)}",
            ChangeKind.Invitation => $"change {change.Number} is in force: {ChangeText.Summary(before, change)}\n"
                + "the \"bfs join\" line that was printed with the proposal works now",
            _ => $"change {change.Number} is in force: {ChangeText.Summary(before, change)}",
        });
        if (change.IsOfReplica)
        {
            new OperatorSeat(members, change.Principal).Report();
        }
        if (change.IsOfReplica && OperatingSystem.IsLinux())
        {
            // The old replica is no member any more, and would block a successor on this machine.
            new ReplicaProcesses(directory, before).Remove(new ReplicaId(change.Principal));
        }
    }

    private static string OfReplica(ClusterDirectory directory, ClusterConfig members, MemberChange change)
    {
        string keyFile = directory.ReplicaKey(new ReplicaId(change.Principal));
        string start = $"bfs replica start {change.Principal}";
        if (!PendingKeys.Holds(keyFile, change.PublicKey))
        {
            return $"{NewAddress(change)} {ForKeyElsewhere(members, change)}";
        }
        return $"{NewAddress(change)} " + (LocalHosts.IsLocal(change.Host)
            ? $"Run: {start}" : $"Copy cluster.json and members/ there, move {keyFile} there, and run: {start}");
    }

    private static string NewAddress(MemberChange change) =>
        $"replica {change.Principal} is {UserText.Of(change.Host)}:{change.Port} from now on.";

    private static string OfClient(ClusterDirectory directory, ClusterConfig members, MemberChange change)
    {
        string keyFile = directory.ClientKey(new ClientId(change.Principal));
        return $"added client {change.Principal}. " + (!PendingKeys.Holds(keyFile, change.PublicKey)
            ? ForKeyElsewhere(members, change)
            : $"To mount the drive on another machine copy cluster.json and members/ there, and move {keyFile} there");
    }

    private static string ForKeyElsewhere(ClusterConfig members, MemberChange change) =>
        $"Run this on the machine that made its key; it holds no secret:\n{InvitationText.ForOwnKey(members, change)}";
}
