using System.CommandLine;
using BfsClient.Commands.Options;
using BfsClient.Commands.Terminal;
using BfsCore.Hosting;
using BfsCore.Membership;
using BfsCore.Model.Configuration;

namespace BfsClient.Commands.Members;

/// <summary>bfs administrator list, key, set and rotate: who may change the cluster.</summary>
internal static class AdministratorCommands
{
    public static Command Create() => new("administrator", "Say who may change the cluster, and how many must agree")
    {
        List(), Key(), Set(), Rotate(),
    };

    private static Command List()
    {
        Option<bool> json = new("--json") { Description = "Print JSON, for scripts" };
        Command command = new Command("list", "Show the administrators, and how many must sign a change.")
        {
            json, Cli.ClusterOption(),
        }.WithExamples("""
            bfs administrator list
            """);
        command.SetAction(parsed =>
        {
            ClusterDirectory directory = Cli.Directory(parsed);
            new MemberLists(directory, new MemberChanges(directory).Members).PrintAdministrators(parsed.GetValue(json));
        });
        return command;
    }

    private static Command Key()
    {
        Option<string?> name = new("--name") { Description = "Your name as an administrator (default: your user's)" };
        Command command = new Command("key", "Make an administrator's key on this machine, unless it has one, and "
            + "print NAME=KEY for bfs administrator set. The private key stays here.")
        {
            name, Cli.ClusterOption(),
        }.WithExamples("""
            bfs administrator key --name site-a
            """);
        command.SetAction(parsed =>
        {
            ClusterDirectory directory = Cli.Directory(parsed);
            string chosen = (parsed.GetValue(name) ?? Environment.UserName).Trim();
            if (!AdministratorList.IsName(chosen))
            {
                throw UsageError.Of($"\"{chosen}\" is no name: give --name with letters, digits and . _ @ -");
            }
            bool exists = File.Exists(directory.AdministratorKey);
            if (!exists)
            {
                ClusterFounder.MakePrivate(directory.Path);
                ClusterFounder.MakePrivate(directory.Keys);
            }
            byte[] key = exists ? KeyFiles.ReadPublic(directory.AdministratorKey)
                : KeyFiles.Create(directory.AdministratorKey);
            Output.Warn($"{(exists ? "this machine has" : "made")} {directory.AdministratorKey}, with the fingerprint "
                + $"{PublicKeyText.Fingerprint(key)}. Its public key, to pass on:");
            Output.Say(AdministratorList.Entry(chosen, key));
        });
        return command;
    }

    private static Command Set()
    {
        Argument<string[]> entries = new("ADMINISTRATOR")
        {
            Description = "Everybody who is to be one: NAME=KEY as bfs administrator key prints it, or NAME alone for "
                + "one who keeps the present key",
            Arity = ArgumentArity.OneOrMore,
        };
        Option<int?> signatures = new("--signatures")
        {
            Description = "How many of them must sign a change (default: as before)",
            HelpName = "K",
        };
        Option<bool> operators = new("--operators")
        {
            Description = "If administrators' keys are lost or stolen: have the keys of a quorum of replicas (three "
                + "of four, or two of three) sign instead, each on its machine",
        };
        GuardOptions guard = new();
        Command command = new Command("set", "Name the administrators, and how many must sign a change. Those who are "
            + "not named are retired.") { entries, signatures, operators, guard, Cli.ClusterOption() }.WithExamples("""
            bfs administrator set site-a=bfs-key-... site-b=bfs-key-... site-c=bfs-key-... --signatures 2
            bfs administrator set site-a site-b --dry-run
            bfs administrator set site-a=bfs-key-... --signatures 1 --operators
            """);
        command.SetAction(parsed =>
        {
            ClusterDirectory directory = Cli.Directory(parsed);
            var changes = new MemberChanges(directory, guard.In(parsed));
            Administrators present = changes.Members.Administrators;
            List<Administrator> keys = AdministratorList.Parse([PastedText.Read(parsed.GetValue(entries)!)], present);
            var next = new Administrators(keys, parsed.GetValue(signatures) ?? present.Threshold);
            if (next.FirstProblem() is { } problem)
            {
                throw UsageError.Of($"{problem}. Nothing was changed; see bfs administrator set --help");
            }
            if (PendingKeys.TryReadPublic(directory.AdministratorKey) is { } own && next.IndexOf(own) < 0
                && present.IndexOf(own) is >= 0 and var index)
            {
                guard.In(parsed).Accept(["this retires your own key. To stay an administrator, add your name: "
                    + UserText.Of(present.Keys[index].Name)]);
            }
            changes.Report(changes.Make(ChangeOf.Administrators(next, parsed.GetValue(operators))));
        });
        return command;
    }

    private static Command Rotate()
    {
        GuardOptions guard = new();
        Command command = new Command("rotate", "Hand your place over from this machine's administrator's key to a new "
            + "one. It needs as many signatures as any change.") { guard, Cli.ClusterOption() }.WithExamples("""
            bfs administrator rotate
            """);
        command.SetAction(parsed =>
        {
            ClusterDirectory directory = Cli.Directory(parsed);
            Rotate(directory, new MemberChanges(directory, guard.In(parsed)));
        });
        return command;
    }

    private static void Rotate(ClusterDirectory directory, MemberChanges changes)
    {
        (Administrators present, string keyFile) = (changes.Members.Administrators, directory.AdministratorKey);
        byte[]? old = File.Exists(keyFile) ? KeyFiles.ReadPublic(keyFile) : null;
        int own = old is not null && present.IndexOf(old) is >= 0 and var index ? index
            : throw new CommandException(SigningKeys.Problem(directory, changes.Members, old));
        if (changes.Make(keyFile, key => ChangeOf.Administrators(present with
        {
            Keys = [.. present.Keys.Select((one, i) => i == own ? one with { PublicKey = key } : one)],
        })) is { } made)
        {
            Administrator successor = made.Administrators.Keys[own];
            Output.Say($"{keyFile} is the new key of {UserText.Of(successor.Name)}, with the fingerprint "
                + $"{PublicKeyText.Fingerprint(successor.PublicKey.Span)}. Back it up; the old one is retired");
        }
    }
}
