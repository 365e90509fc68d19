using System.CommandLine;
using BfsClient.Commands.Members;
using BfsClient.Commands.Options;
using BfsClient.Commands.Terminal;
using BfsClient.Mount.Fuse;
using BfsClient.Mount.Vfs;
using BfsCore;
using BfsCore.Crypto;
using BfsCore.FileEncryption;
using BfsCore.FileProtocol;

namespace BfsClient.Commands.Encrypting;

/// <summary>bfs encryption grant and revoke.</summary>
[SupportedOSPlatform("linux")]
internal static class GrantCommands
{
    public static Command Grant()
    {
        Argument<string> path = EncryptionCommands.DirectoryArgument();
        Argument<string> name = new("CLIENT") { Description = "Its name or number, as in bfs client list" };
        Option<string?> expected = new("--fingerprint")
        {
            Description = "Refuse unless the client's key has this one, which bfs encryption list shows on its machine",
            HelpName = "TEXT",
        };
        Command command = new Command("grant", "Give a client the keys of an encrypted directory. Run it on a machine "
            + "that has them.") { path, name, expected, Cli.ClusterOption() }.WithExamples("""
            bfs encryption grant ~/bfs/private laptop
            """);
        command.SetAction(parsed =>
        {
            using EncryptedDirectory directory = new(parsed.GetValue(path)!);
            Keyring keyring = RequireKeys(directory);
            ClientInfo client = Find(Grantees.MembersAt(parsed.GetValue(path)!, Cli.Directory(parsed)),
                parsed.GetValue(name)!);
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
            if (parsed.GetValue(expected) is null && !Console.IsInputRedirected)
            {
                Confirm(grantee);
            }
            directory.Call(EncryptionCalls.Grant, client.PublicKey.Span);
            Output.Say($"granted {directory.Path} to {grantee.Name}, whose key has the fingerprint "
                + grantee.FingerprintText);
            if (parsed.GetValue(expected) is null && Console.IsInputRedirected)
            {
                Output.Warn("revoke the grant unless \"bfs encryption list\" shows the same on that machine");
            }
        });
        return command;
    }

    public static Command Revoke()
    {
        Argument<string> path = EncryptionCommands.DirectoryArgument();
        Argument<string[]> names = new("CLIENT")
        {
            Description = "Its name or number, or its fingerprint in bfs encryption list",
            Arity = ArgumentArity.OneOrMore,
        };
        Command command = new Command("revoke", "Take the grants of clients away, and start a new key for all that is "
            + "written from now on.") { path, names, Cli.ClusterOption() }.WithExamples("""
            bfs encryption revoke ~/bfs/private laptop
            """);
        command.SetAction(parsed =>
        {
            using EncryptedDirectory directory = new(parsed.GetValue(path)!);
            Keyring keyring = RequireKeys(directory);
            ClusterConfig members = Grantees.MembersAt(parsed.GetValue(path)!, Cli.Directory(parsed));
            Grantee[] all = Grantees.Of(keyring, members);
            Grantee[] kept = KeptWithout([.. parsed.GetValue(names)!.Select(name =>
                FindGrant(all, members, name, directory.Path))], all, members, directory.Report.OwnKey);
            byte[] keptKeys = [.. kept.SelectMany(other => other.Client!.PublicKey.ToArray())];
            directory.Call(EncryptionCalls.Revoke, [.. BitConverter.GetBytes(keyring.Layout.Serial), .. keptKeys]);
            // For so long other mounts may still write under the old key.
            Thread.Sleep(TimeSpan.FromMicroseconds(KeyTable.TtlMicros));
            // A revoked client may have given a grant to another key of its own.
            foreach (Grantee grantee in all.OrderBy(kept.Contains))
            {
                Output.Say($"{(kept.Contains(grantee) ? "kept" : "revoked")} the grant of {grantee.Name}, with the "
                    + $"fingerprint {grantee.FingerprintText}");
            }
            Output.Say($"new data and names in {directory.Path} are under key {keyring.Layout.Keys + 1}. To move the "
                + $"present ones to it: bfs rewrite {directory.Path}");
        });
        return command;
    }

    /// <summary>A keyring has only fingerprints, so a former client of the cluster cannot get the new key.</summary>
    private static Grantee[] KeptWithout(Grantee[] revoked, Grantee[] all, ClusterConfig members, byte[] ownKey)
    {
        Grantee[] others = [.. all.Except(revoked)];
        if (!Array.Exists(others, other => other.Fingerprint.AsSpan().SequenceEqual(Keyring.FingerprintOf(ownKey))))
        {
            throw new CommandException("this machine would make the new key, and so know it; run this on a machine "
                + "that keeps a grant");
        }
        if (members.Registry.IsIncomplete && Array.Exists(others, other => other.Client is null))
        {
            throw new CommandException("too few replicas say who has the other grants, which would be lost: see bfs "
                + "status; nothing was changed");
        }
        return Array.FindAll(others, other => other.Client is not null);
    }

    private static Keyring RequireKeys(EncryptedDirectory directory)
    {
        Keyring keyring = directory.RequireKeyring();
        return directory.Report.Has(EncryptionState.Unlocked) ? keyring
            : throw EncryptedDirectory.Refusal(directory.Path, Errno.ENOKEY);
    }

    private static ClientInfo Find(ClusterConfig members, string name)
    {
        ClientId id = ClientNames.Find(members, name);
        return members.FindClient(id) is { Exists: true } client ? client
            : throw UsageError.Of($"there is no client {id.Value}: see bfs client list");
    }

    private static Grantee FindGrant(Grantee[] all, ClusterConfig members, string name, string path)
    {
        if (Array.Find(all, grantee => Grantees.IsFingerprint(name, grantee.FingerprintText)) is { } byFingerprint)
        {
            return byFingerprint;
        }
        // Its grant outlives a client's revocation from the cluster.
        ClientInfo[] named = [.. members.Clients.Where(client => !client.PublicKey.IsEmpty
            && (client.Name.Equals(name.Trim(), StringComparison.OrdinalIgnoreCase)
                || $"{client.Id.Value}" == name.Trim()))];
        Grantee[] found = Array.FindAll(all, grantee => Array.Exists(named,
            client => grantee.Fingerprint.AsSpan().SequenceEqual(Keyring.FingerprintOf(client.PublicKey.Span))));
        return found is [var only] ? only : throw UsageError.Of(
            $"{(found.Length == 0 ? "no" : "more than one")} client \"{UserText.Of(name)}\" has a grant "
            + $"for {path}; give a fingerprint of \"bfs encryption list\"");
    }

    private static void Confirm(Grantee grantee)
    {
        Console.Error.Write($"The key of {grantee.Name} has the fingerprint {grantee.FingerprintText}. Does \"bfs "
            + "key --fingerprint\" show the same on that machine? [y/N] ");
        if (Console.ReadLine()?.Trim().ToUpperInvariant() is not ("Y" or "YES"))
        {
            throw new CommandException("nothing was changed");
        }
    }
}
