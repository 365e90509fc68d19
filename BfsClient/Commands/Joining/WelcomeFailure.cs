using BfsCore.Membership.Joining;
using BfsCore.Net.Datagrams;

namespace BfsClient.Commands.Joining;

/// <summary>Why the replicas did not let a newcomer in, and what to do.</summary>
internal static class WelcomeFailure
{
    /// <summary>One replica may lie, so a reason counts only if most of those asked give it.</summary>
    public static string Explain(MemberInvitation invitation, IReadOnlyList<WelcomeResult> results) =>
        results.GroupBy(result => result.State).FirstOrDefault(same => 2 * same.Count() > results.Count)?.Key switch
        {
            WelcomeState.Unknown when invitation.Secret.Length == 0 => "the replicas do not know this machine's key: "
                + "the invitation is for another machine, or the change still lacks signatures (bfs sign)",
            WelcomeState.Open => "the replicas have another cluster.json than the machine that made the invitation. "
                + "Make the files equal (bfs cluster fingerprint shows whether they are), and invite again",
            { } state => Of(state),
            null => "no replica has supplied the cluster's members:\n" + string.Concat(results.Select(result =>
                    $"  {result.Contact.Host}, UDP port {result.Contact.Port}: {Outcome(result)}\n").Order())
                + "Check that the replicas run and that these ports are open for UDP and TCP, then run the command "
                + "again",
        };

    public static string Of(WelcomeState state) => state switch
    {
        WelcomeState.Used => "this invitation has been used already. Ask for a new one; if none of your machines used "
            + "it, tell the administrator to revoke that member",
        WelcomeState.Withdrawn => "this invitation has been withdrawn, or a later change has superseded it. Ask for a "
            + "new one",
        WelcomeState.Expired => "this invitation has expired. Ask for a new one",
        _ => "the replicas do not know this invitation. If it is a proposal, its signatures are still missing (bfs "
            + "sign); otherwise ask for a new one",
    };

    private static string Outcome(WelcomeResult result) => result.State switch
    {
        null => HostName.Of(result.Contact.Host).Addresses is [] ? "the name does not resolve" : "no answer",
        WelcomeState.Open => "sent a cluster that does not match the invitation",
        { } state => $"says that the invitation is {state.ToString().ToLowerInvariant()}",
    };
}
