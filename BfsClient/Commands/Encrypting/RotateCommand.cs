using System.CommandLine;
using BfsClient.Commands.Options;
using BfsClient.Commands.Terminal;
using BfsClient.Mount.Fuse;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsCore;
using BfsCore.Crypto;
using BfsDrive.Encryption;
using BfsDrive.Protocol;

namespace BfsClient.Commands.Encrypting;

/// <summary>bfs encryption rotate and revoke, which both start a new key.</summary>
[SupportedOSPlatform("linux")]
internal static class RotateCommand
{
    public static Command Rotate()
    {
        Argument<string> path = EncryptionCommands.DirectoryArgument();
        Option<bool> recovery = new("--recovery-key") { Description = "Also replace the recovery key, and print it" };
        Command command = new Command("rotate", "Start a new key for all that is written from now on. Former clients "
            + "do not get it.") { path, recovery, Cli.ClusterOption() }.WithExamples("""
            bfs encryption rotate ~/bfs/private
            bfs encryption rotate ~/bfs/private --recovery-key
            """);
        command.SetAction(parsed =>
        {
            using EncryptedDirectory directory = new(parsed.GetValue(path)!);
            Grantee[] all = Grantees.Of(directory.RequireKeys(), directory.Members(Cli.Directory(parsed)));
            StartKey(directory, all, revoked: [], parsed.GetValue(recovery));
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
            Keyring keyring = directory.RequireKeys();
            ClusterConfig members = directory.Members(Cli.Directory(parsed));
            Grantee[] all = Grantees.Of(keyring, members);
            Grantee[] revoked =
                [.. parsed.GetValue(names)!.SelectMany(name => Grantees.Named(all, members, name, directory.Path))];
            if (revoked.Length == 0)
            {
                // A new key would use up a grant's room. No write uses one that a former client has.
                Output.Say($"that client has no grant for {directory.Path}, so nothing has changed. If it may know the "
                    + $"key all the same, run bfs encryption rotate. {RewriteAdvice(directory)}");
                return;
            }
            StartKey(directory, all, revoked, replacesRecovery: false);
        });
        return command;
    }

    private static string RewriteAdvice(EncryptedDirectory directory) =>
        $"To move the present data and names to the newest key: bfs rewrite {directory.Path}";

    private static void StartKey(EncryptedDirectory directory, Grantee[] before, Grantee[] revoked,
        bool replacesRecovery)
    {
        Keyring keyring = directory.RequireKeys();
        byte[] own = Keyring.FingerprintOf(directory.Report.OwnKey);
        if (!before.Except(revoked).Any(grantee => grantee.Fingerprint.SequenceEqual(own)))
        {
            throw new CommandException("this machine would make the new key, and so know it; run this on a machine "
                + "that keeps a grant");
        }
        using KeySigner? recovery = replacesRecovery ? EncryptionCommands.PrintRecoveryKey() : null;
        byte[] recoveryPublicKey = recovery?.PublicKey ?? [];
        Outcome<byte[]> result = directory.TryCall(EncryptionCalls.Rotate,
        [
            .. BitConverter.GetBytes(keyring.Layout.Serial), .. BitConverter.GetBytes((ushort)recoveryPublicKey.Length),
            .. recoveryPublicKey, .. revoked.Distinct().SelectMany(grantee => grantee.Fingerprint),
        ]);
        if (result.Failed)
        {
            // After a timeout or a signal, the replicas may have taken the keyring.
            string advice = result.Error is Errno.EIO or Errno.EINTR ? ". Keep both recovery keys, and run this again"
                : ". The recovery key has not changed: discard the new one";
            throw new CommandException(EncryptedDirectory.Refusal(directory.Path, result.Error).Message
                + (replacesRecovery ? advice : ""));
        }
        // For so long other mounts may still write under the old key.
        Thread.Sleep(TimeSpan.FromMicroseconds(KeyTable.TtlMicros));
        Report(directory, before, replacesRecovery);
    }

    /// <summary>Standard output has only the recovery key if there is one, as with "enable".</summary>
    private static void Report(EncryptedDirectory directory, Grantee[] before, bool replacesRecovery)
    {
        Action<string> say = replacesRecovery ? Output.Warn : Output.Say;
        Keyring after = directory.Describe().Keyring ?? throw EncryptedDirectory.Refusal(directory.Path, Errno.ENOKEY);
        bool IsKept(Grantee grantee) => after.Layout.Find(grantee.Fingerprint) >= 0;
        // A revoked client may have given a grant to another key of its own.
        foreach (Grantee grantee in before.OrderBy(IsKept))
        {
            say($"{(IsKept(grantee) ? "kept" : "revoked")} the grant of {grantee.Name}, with the fingerprint "
                + grantee.FingerprintText);
        }
        if (replacesRecovery)
        {
            say("the new recovery key is shown only once. Keep it off the drive and off the replicas. The old one "
                + "still opens snapshots and backups from before now");
        }
        say($"new data and names in {directory.Path} are under key {after.Layout.Keys}. {RewriteAdvice(directory)}");
    }
}
