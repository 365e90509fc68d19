using System.CommandLine;
using BfsClient.Commands.Options;
using BfsClient.Commands.Terminal;
using BfsClient.Mount.Fuse;
using BfsClient.Mount.Rpc;
using BfsCore.Crypto;
using BfsCore.Hosting;
using BfsCore.Platform;
using BfsDrive.Encryption;
using BfsDrive.Protocol;

namespace BfsClient.Commands.Encrypting;

/// <summary>bfs encryption, and those of its commands that handle the recovery key (docs/guide/privacy.md).</summary>
[SupportedOSPlatform("linux")]
internal static class EncryptionCommands
{
    public static Command Create() =>
        new("encryption", "Encrypt directories, so that replicas and administrators cannot read them")
        {
            Enable(), GrantCommand.Create(), RotateCommand.Revoke(), RotateCommand.Rotate(), Unlock(),
            AcceptCommand.Create(), EncryptionList.Create(),
        };

    public static Argument<string> DirectoryArgument() =>
        new("DIR") { Description = "The encrypted directory, on a mounted drive" };

    /// <summary>Comes before its use: an interrupted call may take effect, and nothing shows the key again.</summary>
    /// <returns>The pair of a new recovery key.</returns>
    public static KeySigner PrintRecoveryKey()
    {
        CoreDumps.ExcludeMemory();
        var recovery = RecoveryKey.Generate(new SystemEntropy());
        Console.Out.WriteLine(recovery.ToText());
        Console.Out.Flush();
        return recovery.CreatePair();
    }

    private static Command Enable()
    {
        Argument<string> path = new("DIR") { Description = "An empty directory, or the root of an empty drive" };
        Command command = new Command("enable", "Encrypt all that is put below an empty directory, and print its "
            + "recovery key. Only this machine can read it until you grant it to others.") { path, Cli.ClusterOption() }
            .WithExamples("""
                bfs encryption enable ~/bfs/private
                """);
        command.SetAction(parsed =>
        {
            using EncryptedDirectory directory = new(parsed.GetValue(path)!);
            if (directory.Report.Has(EncryptionState.Encrypted))
            {
                throw new CommandException($"{directory.Path} is encrypted already");
            }
            // An impostor cannot be listed. The replicas check it too.
            if (!directory.Report.Has(EncryptionState.Impostor) && !directory.IsEmpty)
            {
                throw EncryptedDirectory.Refusal(directory.Path, Errno.ENOTEMPTY);
            }
            Encrypt(directory);
        });
        return command;
    }

    private static void Encrypt(EncryptedDirectory directory)
    {
        using KeySigner pair = PrintRecoveryKey();
        if (directory.TryCall(EncryptionCalls.Enable, pair.PublicKey) is { Failed: true } failure)
        {
            string reason = failure.Error != Errno.EMLINK
                ? EncryptedDirectory.Refusal(directory.Path, failure.Error).Message
                : "the drive can have no more encrypted directories. Removed ones count while snapshots have them";
            throw new CommandException(
                $"{reason}. Unless \"bfs encryption list\" shows the directory, the recovery key is void");
        }
        Output.Warn($"encrypted {directory.Path}, with the identity {directory.Describe().Identity}. Its recovery key "
            + "is shown only once. Keep it off the drive and off the replicas: it opens the directory, and nothing "
            + "else does if the granted machines are lost");
    }

    private static Command Unlock()
    {
        Argument<string> path = DirectoryArgument();
        Command command = new Command("unlock", "Open an encrypted directory with its recovery key, which is read from "
            + "standard input, and grant it to this machine.") { path, Cli.ClusterOption() }.WithExamples("""
            bfs encryption unlock ~/bfs/private
            """);
        command.SetAction(parsed =>
        {
            using EncryptedDirectory directory = new(parsed.GetValue(path)!);
            directory.RequireKeyring();
            Outcome<byte[]> result = directory.TryCall(EncryptionCalls.Unlock, RecoveryKeyInput.ReadOne().Secret);
            if (result.Failed)
            {
                throw result.Error != Errno.ENOKEY ? EncryptedDirectory.Refusal(directory.Path, result.Error)
                    : new CommandException($"that is not the recovery key of {directory.Path}, or its keyring is "
                        + "damaged; nothing was changed");
            }
            var grant = (Errno)BitConverter.ToInt32(result.Value);
            Output.Say(grant is Errno.Ok or Errno.EEXIST ? $"unlocked {directory.Path}; this machine has a grant"
                : $"unlocked {directory.Path} until it is unmounted or gets a new key. This machine got no grant: "
                    + EncryptedDirectory.Refusal(directory.Path, grant).Message);
        });
        return command;
    }
}
