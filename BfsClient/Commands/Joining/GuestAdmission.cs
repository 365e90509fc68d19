using BfsClient.Commands.Members;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Crypto;
using BfsCore.Hosting;
using BfsCore.Membership;
using BfsCore.Membership.Joining;
using BfsCore.Model.Configuration;

namespace BfsClient.Commands.Joining;

/// <summary>Registers a machine as a client by an invitation that has several uses.</summary>
/// <param name="working">Has the cluster file and the chain up to the invitation.</param>
/// <param name="keyFile">The machine's pending key. It is made if it is missing.</param>
internal sealed class GuestAdmission(ClusterDirectory working, MemberChange offer, KeySigner invitationKey,
    string keyFile)
{
    /// <returns>The members that include this machine, perhaps from a run that was interrupted.</returns>
    public ClusterConfig Run() => new Registrar(working).Register(
        members => PendingKeys.TryReadPublic(keyFile) is { } key && MemberLookup.PrincipalOf(members, key) is not null,
        RequestFor);

    public void DryRun()
    {
        var changes = new MemberChanges(working, new Caution(DryRun: true, Force: false));
        ClientInfo place = Require(changes, ClientPlaces.ForJoining(changes.Members).FirstOrDefault());
        Output.Say($"dry run: nothing was changed. This machine would be client {place.Id.Value}, which may act as "
            + ChangeText.Rights(ClientPlaces.ClientOf(offer)));
    }

    private RegistrationRequest RequestFor(MemberChanges changes, ClientInfo? place)
    {
        var record = Registration.Guest(Require(changes, place), offer, PendingJoin.KeyAt(keyFile));
        using KeySigner own = KeyFiles.Open(keyFile);
        return RegistrationRequest.Sign(record, changes.Members, invitationKey, own);
    }

    /// <exception cref="CommandException">The invitation admits nobody now.</exception>
    private ClientInfo Require(MemberChanges changes, ClientInfo? place)
    {
        if (changes.Members.FindInvitation(offer.InvitationKey.Span) is null)
        {
            throw new CommandException(
                WelcomeFailure.Of(changes.Members.IsUsedUp(offer) ? WelcomeState.Used : WelcomeState.Withdrawn));
        }
        if (offer.HasExpired(changes.NowNanos))
        {
            throw new CommandException(WelcomeFailure.Of(WelcomeState.Expired));
        }
        return place ?? throw new CommandException("the cluster has no place for another client now. Run the command "
            + $"again later, or ask an administrator to {FreePlaces.Advice}");
    }
}
