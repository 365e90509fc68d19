using System.CommandLine;
using BfsClient.Commands.Machine;
using BfsClient.Commands.Members;
using BfsClient.Commands.Options;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Membership;
using BfsCore.Membership.Joining;
using BfsCore.Platform;

namespace BfsClient.Commands.Joining;

/// <summary>bfs join and bfs key: what a new machine runs.</summary>
internal static class JoinCommand
{
    private const int MaxFileBytes = 1 << 20;

    public static Command Create()
    {
        Argument<string[]> words = new("INVITATION")
        {
            Description = "The invitation, a file that holds it, or a cluster.json that names this machine's key. "
                + "Without it, or with -, it is read from standard input, where other users cannot see it",
            Arity = ArgumentArity.ZeroOrMore,
        };
        (var placement, var guard) = (new PlacementOptions(), new GuardOptions());
        Command command = new Command("join", "Make this machine a founder, a replica or a client of a cluster. Its "
            + "key is made here and stays here. If the command is interrupted, run it again.")
        {
            words, Cli.ClusterOption(), placement, guard,
        }.WithExamples("""
                bfs join bfs-invitation-...
                bfs join invitation.txt --replica 2 --listen 0.0.0.0
                bfs join cluster.json
                """);
        command.SetAction(parsed =>
        {
            Join(Cli.Directory(parsed), parsed.GetValue(words) ?? [], placement.In(parsed), guard.In(parsed));
        });
        return command;
    }

    public static Command Key()
    {
        Option<bool> fingerprint = new("--fingerprint")
        {
            Description = "Make no key: print the fingerprint of each client key that this machine has, to compare "
                + "for a grant",
        };
        Command command = new Command("key", "Print the public key with which this machine can join a cluster without "
            + "an invitation. It stays the same until \"bfs join\" has used it.") { fingerprint, Cli.ClusterOption() }
            .WithExamples("""
            bfs key
            bfs key --fingerprint
            """);
        command.SetAction(parsed =>
        {
            if (parsed.GetValue(fingerprint))
            {
                PrintFingerprints(Cli.Directory(parsed));
                return;
            }
            byte[] key = new OfflineJoin(Cli.Directory(parsed)).MakeKey();
            Output.Say(PublicKeyText.Of(key));
            Output.Warn($"its fingerprint is {PublicKeyText.Fingerprint(key)}. Give the key to the administrator, for "
                + "\"bfs client add\", \"bfs replica replace\" or \"bfs cluster create\" with --public-key");
        });
        return command;
    }

    /// <summary>From the key files, since others decide which keys the cluster file has.</summary>
    private static void PrintFingerprints(ClusterDirectory directory)
    {
        ClientInfo[] clients = [.. ClientKeyFiles.Usable(directory, ClusterFile.Read(directory.ClusterFile))
            .Where(client => client.Owner is null)];
        if (clients.Length == 0)
        {
            throw new CommandException($"{directory.Keys}: there is no client's key that you may read. Run this as "
                + "the user who mounts the drive, after \"bfs join\"");
        }
        foreach (ClientInfo client in clients)
        {
            byte[] key = KeyFiles.ReadPublic(ClientKeyFiles.PathOf(directory, client));
            Output.Say($"{PublicKeyText.Fingerprint(key)}  client {client.Id.Value} \"{UserText.Of(client.Name)}\"");
        }
    }

    private static void Join(ClusterDirectory directory, string[] words, Placement placement, Caution caution)
    {
        string? file = words is [var only] && !PastedText.Contains(InvitationText.Prefix, only)
            && HomePath.Expand(only) is var path && (File.Exists(path) || Path.HasExtension(path)) ? path : null;
        string text = file is null ? PastedText.Read(words) : Read(file);
        if (file is not null && text.Contains("\"replicas\"", StringComparison.Ordinal))
        {
            RefuseDryRun(caution);
            new OfflineJoin(directory).Join(ClusterFile.Read(file), placement);
            return;
        }
        switch (InvitationText.Parse(text))
        {
            case MemberInvitation invitation:
                if (new Admission(directory, invitation, placement, caution).Run() is { } principal)
                {
                    new Installation(directory).Finish(principal);
                }
                break;
            case FoundingInvitation invitation when OperatingSystem.IsLinux():
                RefuseDryRun(caution);
                new Founding(directory, invitation).Join(placement);
                break;
            default:
                throw Installation.OnlyOnLinux();
        }
    }

    private static string Read(string file)
    {
        byte[] bytes = (File.Exists(file) ? SmallFile.Read(file, MaxFileBytes) : null) ?? throw UsageError.Of(
            $"{file} is neither an invitation, which starts with {InvitationText.Prefix}, nor a file that holds one");
        using var reader = new StreamReader(new MemoryStream(bytes));
        return reader.ReadToEnd();
    }

    private static void RefuseDryRun(Caution caution)
    {
        if (caution.DryRun)
        {
            throw UsageError.Of("--dry-run works only with an invitation to a running cluster");
        }
    }
}
