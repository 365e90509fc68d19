using System.CommandLine;
using BfsClient.Commands.Machine;
using BfsClient.Commands.Options;
using BfsClient.Commands.Terminal;
using BfsClient.Mount.Fuse;
using BfsCore.Crypto;
using BfsCore.FileEncryption;
using BfsCore.FileProtocol;
using BfsCore.Hosting;

namespace BfsClient.Commands.Encrypting;

/// <summary>bfs encryption, and those of its commands that handle the recovery key (docs/guide/privacy.md).</summary>
[SupportedOSPlatform("linux")]
internal static class EncryptionCommands
{
    public static Command Create() =>
        new("encryption", "Encrypt directories, so that replicas and administrators cannot read them")
        {
            Enable(), GrantCommands.Grant(), GrantCommands.Revoke(), Unlock(), EncryptionList.Create(),
        };

    public static Argument<string> DirectoryArgument() =>
        new("DIR") { Description = "The encrypted directory, on a mounted drive" };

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
            if (directory.Report.State != EncryptionState.Plain)
            {
                throw new CommandException($"{directory.Path} is encrypted already");
            }
            if (!directory.IsEmpty)
            {
                throw EncryptedDirectory.Refusal(directory.Path, Errno.ENOTEMPTY);
            }
            Encrypt(directory);
        });
        return command;
    }

    /// <summary>The key is printed first: an interrupted call may take effect, and nothing shows it again.</summary>
    private static void Encrypt(EncryptedDirectory directory)
    {
        CoreDumps.ExcludeMemory();
        var recovery = RecoveryKey.Generate(new SystemEntropy());
        using KeySigner pair = recovery.CreatePair();
        Console.Out.WriteLine(recovery.ToText());
        Console.Out.Flush();
        if (directory.TryCall(EncryptionCalls.Enable, pair.PublicKey) is { Failed: true } failure)
        {
            throw new CommandException(EncryptedDirectory.Refusal(directory.Path, failure.Error).Message
                + ". Unless \"bfs encryption list\" shows the directory, the recovery key is void");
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
