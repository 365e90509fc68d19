using System.CommandLine;
using BfsClient.Commands.Encrypting;
using BfsClient.Commands.Joining;
using BfsClient.Commands.Members;
using BfsClient.Commands.Options;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Model.Configuration;
using BfsDrive.Protocol;

namespace BfsClient.Commands.Clients;

/// <summary>bfs client add, list, evict and revoke: who may mount the drive.</summary>
[System.Runtime.Versioning.SupportedOSPlatform("linux")]
internal static class ClientCommands
{
    public static Command Create() => new("client", "Say who may mount the drive")
    {
        InvitationCommands.InviteClient(),
        Add(),
        List(),
        Evict(),
        Revoke(),
    };

    private static Command Add()
    {
        ClientTermsOptions terms = new();
        PublicKeyOption publicKey = new();
        GuardOptions guard = new();
        Command command = new Command("add", "Admit another machine that mounts the drive, by its public key or with a "
            + "key that is made here. The drive stays in use.") { terms, publicKey, guard, Cli.ClusterOption() }
            .WithExamples("""
            bfs client add
            bfs client add --name laptop --uid 1000 --public-key bfs-key-...
            bfs client add --name laptop --uid anna --gid users --dry-run
            """);
        command.SetAction(parsed =>
        {
            ClusterDirectory directory = Cli.Directory(parsed);
            byte[]? given = publicKey.In(parsed);
            Func<ClientInfo?, MemberChange> draftFor = terms.In(parsed);
            var changes = new MemberChanges(directory, guard.In(parsed));
            MemberChange draft = draftFor(new FreePlaces(directory, changes).ForClient());
            guard.In(parsed).Accept(
                new DriveEncryption(directory, changes.Members).RisksOfConfinement(draft.Subdirectory));
            var place = new ClientId(draft.Principal);
            if (ClientNames.Clash(changes.Members, draft.Name, place, changes.NowNanos) is { } clash)
            {
                Output.Warn($"warning: {clash}; commands will need the new client's number, {place.Value}");
            }
            changes.Report(PublicKeyOption.Admit(changes, draft, given, directory.ClientKey(place)));
        });
        return command;
    }

    private static Command List()
    {
        Option<bool> json = new("--json") { Description = "Print JSON, for scripts" };
        Command command = new Command("list", "Show all clients and open invitations, and whose keys are on this "
            + "machine.") { json, Cli.ClusterOption() }.WithExamples("""
            bfs client list
            bfs client list --json
            """);
        command.SetAction(parsed =>
        {
            ClusterDirectory directory = Cli.Directory(parsed);
            ClusterConfig config = ClusterFile.Read(directory.ClusterFile);
            MemberChanges? changes = config.HasAdministrators ? new MemberChanges(directory) : null;
            new MemberLists(directory, changes?.Members ?? config)
                .PrintClients(parsed.GetValue(json), changes?.NowNanos ?? 0);
        });
        return command;
    }

    private static Command Evict()
    {
        Argument<string> client = new("CLIENT") { Description = "The client's name or number, as in bfs sessions" };
        GuardOptions guard = new();
        Command command = new Command("evict", "End a client's session at once: free its locks, its delegation and its "
            + "removed files. If its mount still runs, that gives I/O errors from now on. The client may mount again.")
        {
            client, guard, Cli.ClusterOption(),
        }.WithExamples("""
            bfs client evict laptop --dry-run
            bfs client evict 1027
            """);
        command.SetAction(parsed => Evict(Cli.Directory(parsed), parsed.GetValue(client)!, guard.In(parsed)));
        return command;
    }

    private static void Evict(ClusterDirectory directory, string name, Caution caution)
    {
        var changes = new MemberChanges(directory, caution);
        ClusterConfig members = changes.Members;
        ClientId id = ClientNames.Find(members, name);
        if (!members.Clients.Any(client => client.Id == id && client.Exists && !client.IsRevoked))
        {
            throw UsageError.Of($"there is no client {id.Value}, or it has been revoked: see bfs client list");
        }
        changes.Report(changes.Make(ChangeOf.Command(new EvictCommand(id).Encode())));
    }

    private static Command Revoke()
    {
        Argument<string> client = new("CLIENT") { Description = "The client's name or number, as in bfs client list" };
        Option<bool> keep = new("--keep-invitation") { Description = "Leave the invitation that it joined with open" };
        GuardOptions guard = new();
        Command command = new Command("revoke", "Take the drive away from a client for good: its programs get "
            + "\"Permission denied\" at once. Its invitation is withdrawn, and its encrypted directories get new keys.")
        {
            client, keep, guard, Cli.ClusterOption(),
        }.WithExamples("""
            bfs client revoke laptop --dry-run
            bfs client revoke 1027
            """);
        command.SetAction(parsed =>
        {
            ClusterDirectory directory = Cli.Directory(parsed);
            var changes = new MemberChanges(directory, guard.In(parsed));
            ClientId id = ClientNames.Find(changes.Members, parsed.GetValue(client)!);
            if (changes.Members.Registry.IsIncomplete && changes.Members.FindClient(id) is { SilenceSeconds: > 0 })
            {
                throw new CommandException($"too few replicas say who client {id.Value} is by now: see bfs status");
            }
            MemberChange revocation = ChangeOf.Revocation(changes.Members, id);
            var grants = RevokedGrants.Guard(directory, changes.Members, revocation, guard.In(parsed));
            MemberChange? invitation = OpenInvitationOf(changes, new ClientId(revocation.Principal));
            if (invitation is not null && !parsed.GetValue(keep))
            {
                changes.Preceding = ChangeOf.Withdrawal(invitation.Principal);
            }
            if (changes.Make(revocation) is not { } made)
            {
                return;
            }
            changes.Report(made);
            if (invitation is not null)
            {
                Output.Say(parsed.GetValue(keep) ? "its invitation stays open, so the machine can join again"
                    : "withdrew its invitation, with which it could have joined again. Other clients that have used "
                        + "it stay: see bfs client list");
            }
            grants?.Finish();
        });
        return command;
    }

    /// <returns>Null unless the client has joined with an invitation that still admits machines.</returns>
    private static MemberChange? OpenInvitationOf(MemberChanges changes, ClientId id) =>
        changes.Members.Invitations.FirstOrDefault(open => open.Number == changes.Members.FindClient(id)?.Invitation
            && !open.HasExpired(changes.NowNanos));
}
