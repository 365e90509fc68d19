using BfsClient.Commands.Machine;
using BfsClient.Commands.Members;
using BfsClient.Commands.Relays;
using BfsClient.Commands.Snapshots;
using BfsClient.Commands.Terminal;
using BfsClient.Mount.Fuse;
using BfsClient.Mount.Vfs;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Model.Configuration;
using BfsDrive.Protocol;

namespace BfsClient.Commands.Encrypting;

/// <summary>What the revocation of a client means for the encrypted directories whose keys it has.</summary>
[SupportedOSPlatform("linux")]
internal sealed class RevokedGrants
{
    private const int MaxNamed = 20;

    private readonly ClusterDirectory _directory;
    private readonly ClusterConfig _members;
    private readonly ClientInfo _client;

    /// <summary>From before the revocation; null if this machine cannot find them.</summary>
    private readonly List<GrantedRoot>? _roots;

    private RevokedGrants(ClusterDirectory directory, ClusterConfig members, ClientInfo client)
    {
        _directory = directory;
        _members = members;
        _client = client;
        _roots = new DriveEncryption(directory, members).GrantedTo(client.PublicKey);
    }

    /// <summary>Call before the change is signed.</summary>
    /// <returns>Null unless the change revokes a present client.</returns>
    /// <exception cref="CommandException">It has a directory's last grant, and nothing forces it.</exception>
    public static RevokedGrants? Guard(ClusterDirectory directory, ClusterConfig members, MemberChange change,
        Caution caution)
    {
        if (change is not { Kind: ChangeKind.Member, Revokes: true }
            || members.FindClient(new ClientId(change.Principal)) is not { Exists: true } client)
        {
            return null;
        }
        RevokedGrants grants = new(directory, members, client);
        if (grants._roots is null)
        {
            Output.Warn("warning: this machine cannot see whether the client has grants for encrypted directories. If "
                + "it has the last one, only the recovery key will open that directory");
        }
        else if (grants._roots.FindAll(root => root.Clients == 1) is [_, ..] last)
        {
            caution.Accept([$"this client has the last grant for {Names(last)}, which only the recovery key will open "
                + "afterwards. If the machine is still yours, first run \"bfs encryption grant\" there"]);
        }
        return grants;
    }

    /// <summary>Once the change is in force: starts the keys that this machine can, and says what is left.</summary>
    public void Finish()
    {
        if (_roots is [])
        {
            return;
        }
        // For so long a mount without a lease may still write under the old key.
        Thread.Sleep(TimeSpan.FromMicroseconds(KeyTable.TtlMicros));
        RunningRelay[] mounts = [.. RunningRelay.All(_directory, _members).Where(relay => relay.Snapshot is null
            && _members.FindClient(relay.Client)?.KeyOwner != _client.Id)];
        foreach (DriveMount mount in DriveMount.Of(mounts, _members))
        {
            using var control = EncryptionControl.Open(RawPath.Encode(mount.MountPoint));
            // Whatever fails here is still granted below.
            _ = Busy.While("starting new keys", () => control.Call(EncryptionCalls.Renew, []));
        }
        if (_roots is null)
        {
            Output.Say("where it had a grant, the next write starts a new key. Then run \"bfs rewrite\" there: \"bfs "
                + "encryption list\" shows the grants, and \"bfs status\" warns until all have a new key");
            return;
        }
        List<GrantedRoot> left =
            (mounts is [] ? null : new DriveEncryption(_directory, _members).GrantedTo(_client.PublicKey)) ?? _roots;
        List<GrantedRoot> renewed = [.. _roots.ExceptBy(left.Select(root => root.Handle), root => root.Handle)];
        if (renewed.Count > 0)
        {
            Output.Say($"started a new key for {Names(renewed)}");
        }
        if (left.Count > 0)
        {
            Output.Say($"it still has the newest key of {Names(left)}. The next write there starts a new one; so does "
                + "\"bfs encryption rotate DIR\" on a machine that has a grant");
        }
        Output.Say("left to do in each of these encrypted directories, on a machine that has a grant:\n"
            + "  bfs encryption list DIR    check the other grants, because the revoked client may have given some\n"
            + "  bfs rewrite DIR            move the present files from the keys that it knows to the new one");
    }

    private static string Names(List<GrantedRoot> roots) => string.Join(", ", roots.Take(MaxNamed)
        .Select(root => root.Path.Length > 0 ? UserText.Of(root.Path) : "a directory that this client cannot list"))
        + (roots.Count > MaxNamed ? $" and {roots.Count - MaxNamed} more" : "");
}
