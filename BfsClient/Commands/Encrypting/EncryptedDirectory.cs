using BfsClient.Commands.Machine;
using BfsClient.Commands.Rewriting;
using BfsClient.Commands.Terminal;
using BfsClient.Mount.Fuse;
using BfsClient.Mount.Rpc;
using BfsCore;
using BfsCore.Hosting;
using BfsDrive.Encryption;
using BfsDrive.Protocol;

namespace BfsClient.Commands.Encrypting;

/// <summary>The directory that a command of "bfs encryption" names, accessed through its mount.</summary>
[SupportedOSPlatform("linux")]
internal sealed class EncryptedDirectory : IDisposable
{
    public const string ImpostorText = "has taken the place of an encrypted directory, or has lost a key. If that is "
        + "intended, run \"bfs encryption accept\" with the path in the mount's log";

    private readonly EncryptionControl _control;
    private readonly string _typed;

    /// <exception cref="CommandException">It is no directory on a drive.</exception>
    public EncryptedDirectory(string path)
    {
        TreeEntry entry = new FileTree(path).Root;
        Path = entry.Path;
        _typed = path;
        if (entry.Type != ModeBits.Directory)
        {
            throw new CommandException($"{Path} is not a directory");
        }
        _control = new EncryptionControl(entry.Open());
        Report = Describe();
    }

    public string Path { get; }

    /// <summary>From before the command's changes.</summary>
    public EncryptionReport Report { get; }

    public bool IsEmpty => _control.IsEmpty;

    public static CommandException Refusal(string path, Errno error) => new(error switch
    {
        Errno.ENOTTY => $"{path} is not on a drive of BFS",
        Errno.ENOTEMPTY => $"{path} is not empty, or has \"user.\" attributes. Encrypt a new directory, and move the "
            + "files into it",
        Errno.EPERM => $"only root and the owner of {path} change its encryption, and not while chattr protects it",
        Errno.ENOKEY => $"this machine has no key for {path}, or its keyring is damaged. Run this on a machine that "
            + "has a grant, or run \"bfs encryption unlock\" first",
        Errno.EMLINK => $"{path} has {KeyringLayout.MaxEntries} keys and grants together, which is the most. Revoke "
            + "several grants with one command, or move the files into a new encrypted directory",
        Errno.ENOSPC => $"there is no room for the keyring of {path}: the drive is full, or the directory's ACLs and "
            + "extended attributes are too large",
        Errno.EAGAIN => $"another machine has just changed the grants of {path}; run this again",
        Errno.EBUSY => $"a restore is copying {path}; run this again when it has ended",
        Errno.EROFS => $"{path} is in a snapshot, or on a mount that is read-only",
        _ => $"{path}: {Native.ErrorText((int)error)}",
    });

    public EncryptionReport Describe() =>
        _control.Describe() is var report && report.Failed ? throw Refusal(Path, report.Error) : report.Value;

    /// <exception cref="CommandException">The directory is not one that was encrypted.</exception>
    public Keyring RequireKeyring() => Report switch
    {
        _ when Report.Has(EncryptionState.Impostor) => throw new CommandException($"{Path} {ImpostorText}"),
        { State: EncryptionState.Plain } => throw new CommandException($"{Path} is not encrypted"),
        _ when !Report.Has(EncryptionState.Root) => throw new CommandException(
            $"{Path} is below an encrypted directory; name that one (bfs encryption list)"),
        _ => Report.Keyring
            ?? throw new CommandException($"the keyring of {Path} is damaged; copy its files from .snapshots"),
    };

    /// <exception cref="CommandException">This machine cannot change its keyring.</exception>
    public Keyring RequireKeys()
    {
        Keyring keyring = RequireKeyring();
        return Report.Has(EncryptionState.Unlocked) ? keyring : throw Refusal(Path, Errno.ENOKEY);
    }

    /// <inheritdoc cref="Grantees.MembersAt"/>
    public ClusterConfig Members(ClusterDirectory cluster) => Grantees.MembersAt(_typed, cluster);

    public Outcome<byte[]> TryCall(uint command, ReadOnlySpan<byte> arguments) => _control.Call(command, arguments);

    /// <exception cref="CommandException">The message says why it has failed.</exception>
    public void Call(uint command, ReadOnlySpan<byte> arguments)
    {
        if (TryCall(command, arguments) is { Failed: true } failure)
        {
            throw Refusal(Path, failure.Error);
        }
    }

    public void Dispose() => _control.Dispose();
}
