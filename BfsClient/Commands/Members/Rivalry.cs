using System.Security.Cryptography;
using BfsClient.Commands.Terminal;
using BfsCore.Hosting;
using BfsCore.Model.Configuration;

namespace BfsClient.Commands.Members;

/// <summary>Simultaneous acceptances compete for the chain's next number, and one wins each round.</summary>
internal static class Rivalry
{
    private const int MaxAttempts = 100;
    private const int MaxPauseMillis = 3000;

    /// <param name="attempt">Reloads the members, so it sees which change came first.</param>
    public static T Repeat<T>(Func<T> attempt)
    {
        for (int round = 1; ; round++)
        {
            try
            {
                return attempt();
            }
            catch (CommandException e) when (round < MaxAttempts && e.InnerException is MembershipException
            { Reason: RefusalReason.Outdated or RefusalReason.AlreadyUsed or RefusalReason.NotInvited })
            {
                Thread.Sleep(RandomNumberGenerator.GetInt32(Math.Min(50 * round * round, MaxPauseMillis)));
            }
        }
    }
}
