using BfsClient.Commands.Members;
using BfsClient.Commands.Status;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Crypto;
using BfsCore.Hosting;
using BfsCore.Hosting.Net;
using BfsCore.Membership;
using BfsCore.Membership.Joining;
using BfsCore.Model.Configuration;
using BfsCore.Platform;

namespace BfsClient.Commands.Joining;

/// <summary>Makes a machine a client or a replica of a running cluster, by its invitation.</summary>
internal sealed class Admission(ClusterDirectory directory, MemberInvitation invitation, Placement placement,
    Caution caution)
{
    private static readonly TimeSpan AnswerTimeout = TimeSpan.FromSeconds(5);

    private readonly Installation _installation = new(directory);
    private readonly PendingJoin _pending =
        invitation.Secret.Length > 0 ? new PendingJoin(directory, invitation.Id) : PendingJoin.Offline(directory);

    /// <returns>The replica's index or the client's identifier; null after a dry run.</returns>
    public int? Run()
    {
        ClusterConfig? present = _installation.Present();
        if (present is not null && FindInstalled(present) is var (place, installedKey))
        {
            Output.Say("this machine has joined already");
            // "bfs key" may have made a key for another purpose since.
            if (!File.Exists(_pending.MemberKey) || PendingKeys.Holds(_pending.MemberKey, installedKey))
            {
                _pending.RemoveAll();
            }
            return place;
        }
        using KeySigner key = invitation.Secret.Length > 0 ? MemberInvitation.KeyOf(invitation.Secret) : OwnKey();
        ClusterConfig known = new[] { present, new Installation(_pending.Files).Present() }
            .FirstOrDefault(config => config is not null && invitation.FindIn(config) is not null) ?? Download(key);
        if (present is not null && present.Identity() != known.Identity())
        {
            throw _installation.HasAnotherCluster(present);
        }
        MemberChange change = invitation.FindIn(known)!;
        using IDisposable alone = _pending.Begin();
        // An existing directory knows where this machine's replicas listen.
        ClusterDirectory working = present is null ? _pending.Files : directory;
        if (change.Kind == ChangeKind.Invitation)
        {
            new Installation(working).PutCluster(known);
            if ((change.Uses > 0 ? Register(working, change, key) : Rivalry.Repeat(() => Accept(working, change, key)))
                is not { } after)
            {
                return null;
            }
            known = after;
        }
        else if (caution.DryRun)
        {
            Output.Say($"dry run: nothing was changed. This machine would be member {change.Principal}");
            return null;
        }
        if (MemberLookup.PrincipalOf(known, KeyFiles.ReadPublic(_pending.MemberKey)) is not { } principal
            || (change.Uses == 0 && principal != change.Principal))
        {
            throw new CommandException("this machine has been revoked or replaced meanwhile: ask for a new invitation");
        }
        _installation.Admit(known, principal, _pending.MemberKey, placement);
        _pending.RemoveAll();
        return principal;
    }

    /// <summary>The member that this machine is by the invitation, if an earlier run has got that far.</summary>
    private (int Principal, ReadOnlyMemory<byte> Key)? FindInstalled(ClusterConfig present)
    {
        MemberChange? change = invitation.FindIn(present);
        if (change is { Uses: > 0 } or { SilenceSeconds: > 0 })
        {
            // An ephemeral client that returns does not know yet that it has lapsed.
            present = CurrentMembers.Fetch(directory, present);
        }
        if (change is { Uses: > 0 })
        {
            RegistryFiles.Install(directory, present);
            return Array.Find(ClientKeyFiles.Usable(directory, present),
                client => client.Owner is null && client.Invitation == change.Number) is { } guest
                ? (guest.Id.Value, guest.PublicKey) : null;
        }
        if (change is { Kind: ChangeKind.Invitation })
        {
            change = present.FindAcceptance(change.InvitationKey.Span);
        }
        if (change is null || !MemberLookup.IsCurrent(present, change)
            || !_installation.HasKey(change.Principal, change.PublicKey))
        {
            return null;
        }
        RequireNotLost(present, change);
        return (change.Principal, change.PublicKey);
    }

    /// <summary>Submits this machine's change again if a power failure has undone it.</summary>
    private void RequireNotLost(ClusterConfig present, MemberChange installed)
    {
        try
        {
            if (Busy.While("asking the replicas", () => UndoneChanges.RestoreAsync(directory, present).GetAwaiter()
                .GetResult()).Lost.Any(change => change.Number == installed.Number))
            {
                throw new CommandException("a power failure of the replicas has undone this machine's joining, and it "
                    + "is too late to repeat it: ask for a new invitation, and join with that");
            }
        }
        catch (MembershipException)
        {
            // The replicas are down, and this may be one of them.
        }
    }

    private KeySigner OwnKey() => File.Exists(_pending.MemberKey) ? KeyFiles.Open(_pending.MemberKey)
        : throw new CommandException($"this invitation is for the machine that printed its public key, and there is no "
            + $"such key in {directory.Path}: run it where \"bfs key\" ran, with the same --cluster");

    private ClusterConfig Download(KeySigner key)
    {
        IReadOnlyList<WelcomeResult> results = Busy.While("asking the replicas",
            () => new WelcomeDownload(invitation, key, AnswerTimeout).RunAsync().GetAwaiter().GetResult());
        return results[^1].Members ?? throw new CommandException(WelcomeFailure.Explain(invitation, results));
    }

    /// <returns>The members with this machine; null after a dry run.</returns>
    private ClusterConfig? Register(ClusterDirectory working, MemberChange offer, KeySigner key)
    {
        var admission = new GuestAdmission(working, offer, key, _pending.MemberKey);
        if (caution.DryRun)
        {
            admission.DryRun();
            return null;
        }
        return admission.Run();
    }

    /// <returns>The members with the acceptance; null after a dry run.</returns>
    private ClusterConfig? Accept(ClusterDirectory working, MemberChange offer, KeySigner key)
    {
        var changes = new MemberChanges(working, caution);
        if (IsAccepted(changes.Members, offer))
        {
            return changes.Members;
        }
        RequireFit(changes.Members, offer);
        RequireClock(changes, offer);
        try
        {
            MemberChange acceptance = ChangeOf.Acceptance(offer, PendingJoin.KeyAt(_pending.MemberKey));
            using KeySigner own = KeyFiles.Open(_pending.MemberKey);
            return changes.Make(acceptance, key, own) is null ? null : changes.Members;
        }
        catch (CommandException e) when (e.InnerException is MembershipException { MayStillHappen: true } timeout)
        {
            throw new CommandException($"{timeout.Message}. This machine's key is kept: run the same command again");
        }
    }

    /// <summary>Whether this machine's acceptance is in force, perhaps from a run that was interrupted.</summary>
    /// <exception cref="CommandException">It never can be.</exception>
    private bool IsAccepted(ClusterConfig members, MemberChange offer)
    {
        if (members.FindAcceptance(offer.InvitationKey.Span) is { } acceptance
            && PendingKeys.Holds(_pending.MemberKey, acceptance.PublicKey))
        {
            return true;
        }
        if (members.FindInvitation(offer.InvitationKey.Span) is not null)
        {
            return false;
        }
        throw new CommandException(
            WelcomeFailure.Of(members.IsUsedUp(offer) ? WelcomeState.Used : WelcomeState.Withdrawn));
    }

    /// <summary>A client's clock does not matter, but a replica's decides which batches it accepts.</summary>
    private void RequireClock(MemberChanges changes, MemberChange offer)
    {
        if (offer.Principal < Limits.FirstClientId
            && changes.Clock.Offset.Duration().TotalMilliseconds > changes.Members.MaxClockSkewMillis)
        {
            caution.Accept(["with this clock, the new replica would reject the others' batches. Correct it first"]);
        }
    }

    /// <summary>The old replica is out once the acceptance executes, so its successor must be able to run.</summary>
    private void RequireFit(ClusterConfig members, MemberChange offer)
    {
        _installation.RequireFree(offer.Principal, _pending.MemberKey);
        if (offer.Principal >= Limits.FirstClientId)
        {
            return;
        }
        if (!OperatingSystem.IsLinux())
        {
            throw Installation.OnlyOnLinux();
        }
        ReplicaInfo before = members.Replicas[offer.Principal];
        ReplicaInfo successor = placement.Place(new ReplicaInfo(before.Id, offer.Host, offer.Port, default)
        {
            Listen = members.ListenAddressOf(offer.Host, offer.Port),
        });
        if (before.Port == successor.Port && ProcessLock.HolderOf(directory.PidFile(before.Id)) is not null)
        {
            // The predecessor has the port until it is stopped.
            return;
        }
        try
        {
            UdpTransport.ForReplica(Placement.With(members, successor), successor.Id).Dispose();
        }
        catch (TransportException e)
        {
            throw Placement.CannotListen(successor, e);
        }
    }
}
