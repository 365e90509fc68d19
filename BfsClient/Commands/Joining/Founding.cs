using System.Net;
using BfsClient.Commands.Members;
using BfsClient.Commands.Operators;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Membership;
using BfsCore.Membership.Joining;
using BfsCore.Net.Datagrams;

namespace BfsClient.Commands.Joining;

/// <summary>Takes a machine through the founding of a cluster, as one of its hosts or as its administrator.</summary>
[System.Runtime.Versioning.SupportedOSPlatform("linux")]
internal sealed class Founding(ClusterDirectory directory, FoundingInvitation invitation)
{
    private readonly PendingJoin _pending = new(directory, invitation.Id);
    private readonly Installation _installation = new(directory);

    /// <summary>The key of this founding, unless "bfs administrator key" had made one before.</summary>
    public string AdministratorKey =>
        File.Exists(directory.AdministratorKey) && !File.Exists(_pending.Files.AdministratorKey)
            ? directory.AdministratorKey : _pending.Files.AdministratorKey;

    /// <summary>Makes the creator's key; returns the invitation that names it.</summary>
    public FoundingInvitation WithCreatorAsAdministrator()
    {
        using IDisposable alone = _pending.Begin();
        return invitation with { Administrator = PendingJoin.KeyAt(AdministratorKey) };
    }

    /// <summary>Founds the cluster, unless that is done, and starts this machine's replicas.</summary>
    public void Join(Placement placement)
    {
        ClusterConfig cluster = Assemble(placement, Output.Say);
        Output.Say($"the cluster's fingerprint is {ClusterFingerprint.Text(cluster)}\nCompare it with the other "
            + "operators by another channel than the invitation's, such as the telephone.");
        if (cluster.Replicas.Where(r => _installation.HasKey(r.Id.Value, r.PublicKey)).ToArray() is [_, ..] own)
        {
            _installation.Start([.. own.Select(r => r.Id)]);
        }
        if (PendingKeys.TryReadPublic(directory.AdministratorKey) is { } key
            && cluster.Administrators.IndexOf(key) is >= 0 and var index)
        {
            Output.Say((cluster.Administrators.Keys.Count == 1 ? "you are the administrator"
                : $"you are the administrator {cluster.Administrators.Keys[index].Name}")
                + $", with the key {directory.AdministratorKey}\nadmit a machine that mounts the drive with: bfs "
                + $"client invite{_installation.ClusterOption}");
            if (cluster.Administrators.Threshold is > 1 and var signatures)
            {
                Output.Say($"that, like every change, needs {signatures} operators: the command prints a \"bfs sign\" "
                    + "line to run on another host");
            }
        }
    }

    /// <summary>Everything but the start: afterwards the directory has the cluster, and this machine's keys.</summary>
    public ClusterConfig Assemble(Placement placement, Action<string> say, CancellationToken cancellation = default)
    {
        ClusterFounder.Check(invitation.Plan with { Clients = invitation.Plan.SpareClients, KeptClients = [] });
        if (_installation.Present() is { } present)
        {
            if (new FounderRoll(invitation, _pending).Cluster?.Identity() != present.Identity())
            {
                throw _installation.HasAnotherCluster(present);
            }
            // The cluster file may have been copied here after an interruption.
            InstallReplicaKeys(present, placement);
            InstallAdministratorKey(present, say);
            say("this machine has joined already");
            _pending.RemoveKeys();
            return present;
        }
        ReplicaInfo[] own = placement.Among(invitation.Outline());
        bool isCreator = PendingKeys.Holds(AdministratorKey, invitation.Administrator);
        if (own.Length == 0 && !isCreator)
        {
            throw Placement.NoHost(invitation.Outline());
        }
        FounderExchange.RequireUnexpired(invitation,
            mayFinish: own.Length == 0 || new FounderRoll(invitation, _pending).Cluster is not null);
        using IDisposable alone = _pending.Begin();
        Describe(own, say);
        ClusterConfig cluster = Exchange(own, say, cancellation);
        InstallAdministratorKey(cluster, say);
        _installation.PutCluster(cluster);
        _pending.RemoveKeys();
        return cluster;
    }

    private void InstallReplicaKeys(ClusterConfig members, Placement placement)
    {
        foreach (ReplicaInfo replica in members.Replicas.Where(r => !_installation.HasKey(r.Id.Value, r.PublicKey)))
        {
            string key = _pending.Files.ReplicaKey(replica.Id);
            if (File.Exists(key) && replica.PublicKey.Span.SequenceEqual(KeyFiles.ReadPublic(key)))
            {
                _installation.PutReplica(placement.Place(replica), key,
                    isFounder: ClusterFounder.StateOf(directory, replica.Id) is null);
            }
        }
    }

    private void InstallAdministratorKey(ClusterConfig members, Action<string> say)
    {
        string key = _pending.Files.AdministratorKey;
        if (File.Exists(key) && members.Administrators.IndexOf(KeyFiles.ReadPublic(key)) >= 0
            && _installation.PutAdministratorKey(key) is { } aside)
        {
            say($"the administrator's key that was made here meanwhile is not this cluster's; it is now {aside}");
        }
    }

    private ClusterConfig Exchange(ReplicaInfo[] own, Action<string> say, CancellationToken cancellation)
    {
        var roll = new FounderRoll(invitation, _pending);
        foreach (ReplicaId left in roll.Claim([.. own.Select(r => r.Id)]))
        {
            say($"this machine no longer joins as replica {left.Value}; if it should, repeat the command with "
                + $"--replica {left.Value}");
        }
        foreach (ReplicaInfo replica in own)
        {
            _installation.RequireFree(replica.Id.Value, _pending.Files.ReplicaKey(replica.Id));
            PendingJoin.KeyAt(_pending.Files.ReplicaKey(replica.Id));
        }
        if (invitation.Signatures > 0)
        {
            PendingJoin.KeyAt(AdministratorKey);
        }
        using var exchange = new FounderExchange(invitation, _pending, roll, own,
            invitation.Signatures > 0 ? AdministratorKey : null);
        ClusterConfig cluster = exchange.RunAsync(say, cancellation).GetAwaiter().GetResult();
        foreach (ReplicaInfo replica in own)
        {
            _installation.PutReplica(replica, _pending.Files.ReplicaKey(replica.Id), isFounder: true);
            FounderRecord.Write(directory, invitation, roll[replica.Id]!);
        }
        return cluster;
    }

    /// <summary>The creator chose these terms, and the operator need not trust the creator.</summary>
    private void Describe(ReplicaInfo[] own, Action<string> say)
    {
        ClusterConfig outline = invitation.Outline();
        say($"founding a cluster of {ByteSize.Text(outline.ServiceStateBytes)} in {directory.Path}; " + (
            invitation.Signatures > 0 ? $"{invitation.Signatures} of its operators must sign a change"
            : $"its creator is the administrator, with the key {PublicKeyText.Fingerprint(invitation.Administrator)}"));
        if (invitation.Plan.Origin is not null)
        {
            say("it continues an earlier cluster's drive, as its creator's machine has it, and begins with "
                + $"{invitation.Plan.KeptClients.Count} clients");
        }
        if (invitation.Signatures > 0 && SignatureRule.Needed(outline) is var needed && invitation.Signatures < needed)
        {
            say($"warning: with fewer than {needed} signatures, an intruder on {invitation.Signatures} of the hosts "
                + "can admit a client and change every file");
        }
        FaultModelText.SayCaveat(outline, say);
        DataText.SayCaveat(outline, say);
        IPAddress[][] found = Task.WhenAll(outline.Replicas.Select(r => HostName.Of(r.Host).FindAsync())).GetAwaiter()
            .GetResult();
        foreach ((int i, ReplicaInfo replica) in outline.Replicas.Index())
        {
            int first = Array.FindIndex(found, other => other.Intersect(found[i]).Any());
            string twin = first >= 0 && first < i ? $" (the same address as replica {first})" : "";
            say($"  replica {i}: {replica.Host}, UDP and TCP port {replica.Port}"
                + (Array.Exists(own, r => r.Id == replica.Id) ? " (this machine)" : twin));
        }
    }
}
