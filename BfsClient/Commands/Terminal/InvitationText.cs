using BfsCore;
using BfsCore.Membership.Joining;

namespace BfsClient.Commands.Terminal;

/// <summary>An invitation as people pass it on.</summary>
internal static class InvitationText
{
    public const string Prefix = "bfs-invitation-";

    /// <summary>The command that uses it, on a line of its own.</summary>
    public static string Command(Invitation invitation) =>
        $"\nbfs join {PastedText.Encode(Prefix, invitation.Encode())}\n";

    /// <summary>For a machine whose own public key a change names. It holds no secret.</summary>
    public static string ForOwnKey(ClusterConfig members, MemberChange change) =>
        Command(MemberInvitation.For(members, change, secret: []));

    /// <exception cref="CommandException">The text has no intact invitation.</exception>
    public static Invitation Parse(string text) => Invitation.Decode(PastedText.Decode(Prefix, "invitation", text))
        ?? throw UsageError.Of("this invitation was made by a later version of BFS: upgrade this machine");
}
