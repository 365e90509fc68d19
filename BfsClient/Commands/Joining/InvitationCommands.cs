using System.CommandLine;
using System.Globalization;
using System.Security.Cryptography;
using System.Text.Json.Nodes;
using BfsClient.Commands.Encrypting;
using BfsClient.Commands.Members;
using BfsClient.Commands.Options;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Crypto;
using BfsCore.Hosting;
using BfsCore.Membership.Joining;
using BfsCore.Model.Configuration;
using Spectre.Console;

namespace BfsClient.Commands.Joining;

/// <summary>bfs client invite, bfs replica invite, and bfs invitation list and withdraw.</summary>
internal static class InvitationCommands
{
    public static Command Create() => new("invitation", "List and withdraw invitations") { List(), Withdraw() };

    public static Command InviteClient()
    {
        (var terms, var expires, var guard) = (new ClientTermsOptions(), new ExpiresOption(), new GuardOptions());
        Option<int> uses = new("--uses")
        {
            Description = "How many machines may join with it. Each of several is named NAME-ID",
            HelpName = "N",
            DefaultValueFactory = _ => 1,
        };
        Command command = new Command("invite", "Print an invitation with which a machine can become a client, by "
            + "\"bfs join\". This machine need not stay online.") { Cli.ClusterOption(), terms, uses, expires, guard }
            .WithExamples("""
            bfs client invite --uid 1000
            bfs client invite --name backup --root-squash --expires 7d
            bfs client invite --name runner --uses 500 --ephemeral 10m --subdir builds --expires 30d
            """);
        command.SetAction(parsed =>
        {
            ClusterDirectory directory = Cli.Directory(parsed);
            DateTimeOffset until = expires.In(parsed);
            Func<ClientInfo?, MemberChange> draftFor = terms.In(parsed);
            int count = parsed.GetValue(uses);
            if (count is < 1 or > ChangeRules.MaxUses)
            {
                throw UsageError.Of($"--uses is a number from 1 to {ChangeRules.MaxUses}");
            }
            var changes = new MemberChanges(directory, guard.In(parsed));
            var places = new FreePlaces(directory, changes);
            MemberChange draft = count == 1 ? draftFor(places.ForClient())
                : draftFor(null) with { Principal = places.ForStandingInvitation(), Uses = count };
            guard.In(parsed).Accept(
                new DriveEncryption(directory, changes.Members).RisksOfConfinement(draft.Subdirectory));
            Invite(changes, draft, until, $"{(count == 1 ? "the" : "each")} machine that is to mount the drive");
            if (UnusedClientKeys.Advice(directory, changes.Members) is { } advice)
            {
                Output.Warn($"warning: {advice}");
            }
        });
        return command;
    }

    public static Command InviteReplica()
    {
        Option<string> host = new("--host")
        {
            Description = "The machine that takes its place",
            HelpName = "NAME",
            Required = true,
        };
        Option<int?> port = new("--port") { Description = "Its port there (default: as before)", HelpName = "N" };
        (var expires, var guard, var keep) = (new ExpiresOption(), new GuardOptions(), Cli.KeepAdministratorOption());
        Command command = new Command("invite", "Print an invitation with which another machine can take a replica's "
            + "place, by \"bfs join\". The present replica stays a member until then.")
        {
            Cli.ReplicaArgument(), host, port, keep, Cli.ClusterOption(), expires, guard,
        }.WithExamples("""
            bfs replica invite 3 --host e.example
            """);
        command.SetAction(parsed =>
        {
            (ClusterDirectory directory, ClusterConfig config, ReplicaId replica) = Cli.Replica(parsed);
            string name = parsed.GetValue(host)!.Trim();
            HostCheck.RequireWellFormed(config, name, parsed.GetValue(port));
            DateTimeOffset until = expires.In(parsed);
            var changes = new MemberChanges(directory, guard.In(parsed)) { KeepsAdministrator = parsed.GetValue(keep) };
            Invite(changes, new MemberChange
            {
                Number = 0,
                Principal = replica.Value,
                Host = name,
                Port = parsed.GetValue(port) ?? changes.Members.Replicas[replica.Value].Port,
            }, until, name);
        });
        return command;
    }

    /// <param name="localUntil">By this machine's clock.</param>
    private static void Invite(MemberChanges changes, MemberChange terms, DateTimeOffset localUntil, string machine)
    {
        DateTimeOffset until = localUntil + changes.Clock.Offset;
        byte[] secret = RandomNumberGenerator.GetBytes(Invitation.SecretBytes);
        using KeySigner key = MemberInvitation.KeyOf(secret);
        MemberChange? made =
            changes.Make(ChangeOf.Invitation(terms, key.PublicKey, until.ToUnixTimeSeconds() * 1_000_000_000));
        if ((made ?? changes.Proposed) is { } change)
        {
            Output.Say((made is null ? "\nOnce it is signed, run" : $"invited {Subject(change)}. Run")
                + $" this on {machine}:\n"
                + InvitationText.Command(MemberInvitation.For(changes.Members, change, secret))
                + $"\nIt works {ChangeText.Uses(change)}, until {Expiry.Text(until)}, for whoever has it: send it "
                + "privately.");
        }
    }

    private static Command List()
    {
        Option<bool> json = new("--json") { Description = "For scripts" };
        Command command = new Command("list", "Show the invitations that are neither used nor withdrawn.")
        {
            Cli.ClusterOption(), json,
        }.WithExamples("""
            bfs invitation list
            """);
        command.SetAction(parsed =>
        {
            var changes = new MemberChanges(Cli.Directory(parsed));
            (IReadOnlyList<MemberChange> open, long now) = (changes.Members.Invitations, changes.NowNanos);
            if (parsed.GetValue(json))
            {
                var all = new JsonArray([.. open.Select(one => ToJson(one, now))]);
                Console.Out.WriteLine(new JsonObject { ["invitations"] = all }.ToJsonString());
            }
            else
            {
                Print(open, now);
            }
        });
        return command;
    }

    private static void Print(IReadOnlyList<MemberChange> open, long nowNanos)
    {
        if (open.Count == 0)
        {
            Output.Say("there is no open invitation");
            return;
        }
        Table table =
            new Table().Border(TableBorder.Rounded).AddColumns("id", "for", "name or host", "terms", "expires");
        foreach (MemberChange one in open)
        {
            table.AddRow($"{one.Principal}", IsForReplica(one) ? "replica" : "client",
                UserText.Markup(IsForReplica(one) ? one.Host : one.Name),
                IsForReplica(one) ? $"UDP and TCP port {one.Port}"
                    : UserText.Markup($"may act as {ChangeText.Rights(ClientPlaces.ClientOf(one))}"
                        + (one.Uses == 0 ? "" : $"; uses left: {one.Uses}")),
                one.HasExpired(nowNanos) ? "expired" : Expiry.Text(Expiry.Of(one)));
        }
        Output.Rich.Write(table);
    }

    private static JsonObject ToJson(MemberChange one, long nowNanos) => new()
    {
        ["id"] = one.Principal,
        ["for"] = IsForReplica(one) ? "replica" : "client",
        ["name"] = IsForReplica(one) ? null : one.Name,
        ["host"] = IsForReplica(one) ? one.Host : null,
        ["port"] = IsForReplica(one) ? one.Port : null,
        ["uids"] = new JsonArray([.. one.AllowedUids.Select(id => JsonValue.Create(id))]),
        ["gids"] = new JsonArray([.. one.AllowedGids.Select(id => JsonValue.Create(id))]),
        ["rootSquash"] = one.RootSquash,
        ["subdir"] = one.Subdirectory.Length > 0 ? one.Subdirectory : null,
        ["ephemeralSeconds"] = one.SilenceSeconds > 0 ? one.SilenceSeconds : null,
        ["usesLeft"] = Math.Max(1, one.Uses),
        ["expires"] = Expiry.Of(one),
        ["expired"] = one.HasExpired(nowNanos),
    };

    private static Command Withdraw()
    {
        Argument<string> id = new("ID") { Description = "The id, name or host, as in bfs invitation list" };
        var guard = new GuardOptions();
        Command command = new Command("withdraw", "Make an invitation useless.") { id, Cli.ClusterOption(), guard }
            .WithExamples("""
            bfs invitation withdraw laptop
            bfs invitation withdraw 3
            """);
        command.SetAction(parsed =>
        {
            var changes = new MemberChanges(Cli.Directory(parsed), guard.In(parsed));
            string wanted = parsed.GetValue(id)!.Trim();
            // A name is free again once its invitation has expired: the latest is meant.
            MemberChange open = changes.Members.Invitations.LastOrDefault(one => wanted.Length > 0
                    && new[] { one.Principal.ToString(CultureInfo.InvariantCulture), one.Name, one.Host }
                        .Contains(wanted, StringComparer.OrdinalIgnoreCase))
                ?? throw new CommandException($"there is no open invitation for \"{wanted}\" (bfs invitation list). If "
                    + "it has been used, revoke the client or replace the replica");
            if (changes.Make(ChangeOf.Withdrawal(open.Principal)) is not null)
            {
                Output.Say($"withdrew the invitation for {Subject(open)}");
            }
        });
        return command;
    }

    private static bool IsForReplica(MemberChange invitation) => invitation.Principal < Limits.FirstClientId;

    private static string Subject(MemberChange invitation) => invitation switch
    {
        _ when IsForReplica(invitation) => $"a successor of replica {invitation.Principal}",
        { Uses: > 0 } => $"the clients \"{UserText.Of(invitation.Name)}-ID\"",
        _ => $"client {invitation.Principal} \"{UserText.Of(invitation.Name)}\"",
    };
}
