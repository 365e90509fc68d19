using System.CommandLine;
using BfsClient.Commands.Members;
using BfsClient.Commands.Options;
using BfsClient.Commands.Terminal;
using BfsClient.Mount.Fuse;
using BfsCore;
using BfsDrive.Encryption;

namespace BfsClient.Commands.Encrypting;

/// <summary>bfs encryption grant.</summary>
[SupportedOSPlatform("linux")]
internal static class GrantCommand
{
    public static Command Create()
    {
        Argument<string> path = EncryptionCommands.DirectoryArgument();
        Argument<string> name = new("CLIENT") { Description = "Its name or number, as in bfs client list" };
        Option<string?> expected = new("--fingerprint")
        {
            Description = "Refuse unless the client's key has this one, which \"bfs key --fingerprint\" shows on its "
                + "machine. Needed without a terminal",
            HelpName = "TEXT",
        };
        Command command = new Command("grant", "Give a client the keys of an encrypted directory. Run it on a machine "
            + "that has them.") { path, name, expected, Cli.ClusterOption() }.WithExamples("""
            bfs encryption grant ~/bfs/private laptop
            """);
        command.SetAction(parsed =>
        {
            using EncryptedDirectory directory = new(parsed.GetValue(path)!);
            Keyring keyring = directory.RequireKeys();
            ClientInfo client = Find(directory.Members(Cli.Directory(parsed)), parsed.GetValue(name)!);
            Grantee grantee = new(Keyring.FingerprintOf(client.PublicKey.Span), client);
            if (parsed.GetValue(expected) is { } typed && !Grantees.IsFingerprint(typed, grantee.FingerprintText))
            {
                throw new CommandException($"the key of {grantee.Name} has the fingerprint {grantee.FingerprintText}, "
                    + "not the one given; nothing was changed");
            }
            if (keyring.Grants(client.PublicKey.Span))
            {
                Output.Say($"{grantee.Name} has a grant already, with the fingerprint {grantee.FingerprintText}");
                return;
            }
            if (parsed.GetValue(expected) is null)
            {
                Confirm(grantee);
            }
            directory.Call(EncryptionCalls.Grant, client.PublicKey.Span);
            Output.Say($"granted {directory.Path} to {grantee.Name}, whose key has the fingerprint "
                + grantee.FingerprintText);
        });
        return command;
    }

    private static ClientInfo Find(ClusterConfig members, string name)
    {
        ClientId id = ClientNames.Find(members, name);
        return members.FindClient(id) is { Exists: true } client ? client
            : throw UsageError.Of($"there is no client {id.Value}: see bfs client list");
    }

    /// <summary>Others decide which key has a name, so somebody must compare the fingerprints.</summary>
    private static void Confirm(Grantee grantee)
    {
        if (Console.IsInputRedirected)
        {
            throw UsageError.Of($"without a terminal, a grant needs --fingerprint. The key of {grantee.Name} has "
                + $"{grantee.FingerprintText}; take the text from \"bfs key --fingerprint\" on that machine");
        }
        Console.Error.Write($"The key of {grantee.Name} has the fingerprint {grantee.FingerprintText}. Does \"bfs "
            + "key --fingerprint\" show the same on that machine? [y/N] ");
        if (Console.ReadLine()?.Trim().ToUpperInvariant() is not ("Y" or "YES"))
        {
            throw new CommandException("nothing was changed");
        }
    }
}
