using System.Text;
using BfsClient.Commands.Relays;
using BfsClient.Commands.Snapshots;
using BfsClient.Commands.Status;
using BfsClient.Commands.Terminal;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsCore;
using BfsCore.Hosting;
using BfsDrive.Encryption;
using BfsDrive.Protocol;

namespace BfsClient.Commands.Encrypting;

/// <summary>What an administrator's command must know of the drive's encrypted directories.</summary>
internal sealed class DriveEncryption(ClusterDirectory directory, ClusterConfig members)
{
    /// <summary>The directories that have a grant for a key.</summary>
    /// <returns>Null if this machine cannot find all of them.</returns>
    public List<GrantedRoot>? GrantedTo(ReadOnlyMemory<byte> publicKey) => !MayHaveAny() ? [] : Ask(drive =>
    {
        List<GrantedRoot> found = [];
        GrantedRoots? page = null;
        while (page is not { Next: 0 })
        {
            RawReply reply = drive.Invoke(new DriveCall(FileOp.FindGrants, (ref writer) =>
            {
                writer.Bytes(Keyring.FingerprintOf(publicKey.Span));
                writer.U16((ushort)(page?.Next ?? 0));
            }));
            page = GrantedRoots.Read(reply.Reader);
            if (reply.Status != Errno.Ok || !page.IsComplete)
            {
                return null;
            }
            found.AddRange(page.Roots);
        }
        return found;
    });

    /// <summary>Why a client must not be confined to a path, which every member and replica would see.</summary>
    /// <returns>A risk if this machine cannot tell.</returns>
    /// <exception cref="CommandException">The path leads below an encrypted directory.</exception>
    public IEnumerable<string> RisksOfConfinement(string subdirectory)
    {
        if (subdirectory.Length == 0 || !MayHaveAny())
        {
            return [];
        }
        return Ask(drive => RootAbove(drive, subdirectory.Split('/'))) switch
        {
            null when AskForFigures() is { Encryption.Directories: 0 } => [],
            null => ["this machine cannot see whether --subdir leads below an encrypted directory, whose names it "
                + "would publish. Run this where the whole drive is mounted"],
            [] => [],
            var root => throw UsageError.Of($"--subdir leads below the encrypted directory {UserText.Of(root)}, and "
                + "would publish a name in it. Confine the client to that directory; it can then mount a part with "
                + "-o subdir="),
        };
    }

    /// <summary>Whether a mount of this machine finds a pin's directory at its path, with all its keys.</summary>
    public bool IsInPlace(Pin pin)
    {
        if (RunningRelay.All(directory, members).Count == 0)
        {
            return false;
        }
        try
        {
            using DriveConnection drive = new(directory);
            return RootAt(drive, pin) is { } root
                && drive.Invoke(DriveCall.On(FileOp.GetExtended, root, [.. KeyringLayout.AttributeName])) is var reply
                && Keyring.Parse(reply.Body) is { } keyring && pin.IsContinuedBy(keyring.Layout);
        }
        catch (CommandException)
        {
            return false;
        }
    }

    /// <returns>Null unless the pin's path leads through plain directories to one with its identity.</returns>
    private static FileHandle? RootAt(DriveConnection drive, Pin pin)
    {
        RawReply reply = drive.Invoke(DriveCall.On(FileOp.GetAttr, FileHandle.Root));
        string[]? names = pin.NamesBelow(Pin.PathOf(RawPath.Encode(drive.Confinement)));
        for (int depth = 0; names is not null && reply.Status == Errno.Ok; depth++)
        {
            FileAttributes found = reply.Reader.Attributes();
            if (found.IsEncrypted || depth == names.Length)
            {
                return depth == names.Length && pin.Names(found.Encryption) ? found.Handle : null;
            }
            reply = drive.Invoke(DriveCall.On(FileOp.Lookup, found.Handle, Encoding.Latin1.GetBytes(names[depth])));
        }
        return null;
    }

    /// <summary>It sends no name to an encrypted directory.</summary>
    /// <returns>The path of the first one above the last name; empty if there is none, and null if unknown.</returns>
    private static string? RootAbove(DriveConnection drive, string[] names)
    {
        RawReply reply = drive.Invoke(DriveCall.On(FileOp.GetAttr, FileHandle.Root));
        for (int depth = 0; reply.Status == Errno.Ok; depth++)
        {
            FileAttributes found = reply.Reader.Attributes();
            if (found.IsEncrypted || depth == names.Length - 1)
            {
                return found.IsEncrypted ? "/" + string.Join('/', names[..depth]) : "";
            }
            reply = drive.Invoke(DriveCall.On(FileOp.Lookup, found.Handle, RawPath.Encode(names[depth])));
        }
        return reply.Status is Errno.ENOENT or Errno.ENOTDIR ? "" : null;
    }

    /// <summary>Without a mount, figures are cheaper than a connection, and need no key.</summary>
    private bool MayHaveAny() => RunningRelay.All(directory, members).Count > 0
        || AskForFigures() is { Encryption: not { Directories: 0 } };

    private DriveState? AskForFigures() =>
        StatusSample.AskWithFiguresAsync(members, StatusSample.Timeout).GetAwaiter().GetResult().Drive;

    /// <returns>Null if this machine has no client that sees the whole drive.</returns>
    private T? Ask<T>(Func<DriveConnection, T?> question) where T : class
    {
        try
        {
            using DriveConnection drive = new(directory);
            T? answer = question(drive);
            return drive.Confinement.Length == 0 ? answer : null;
        }
        catch (CommandException)
        {
            return null;
        }
    }
}
