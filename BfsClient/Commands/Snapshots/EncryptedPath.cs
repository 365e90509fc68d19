using System.Text;
using BfsClient.Commands.Machine;
using BfsClient.Commands.Members;
using BfsClient.Commands.Terminal;
using BfsClient.Mount.Fuse;
using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;

namespace BfsClient.Commands.Snapshots;

/// <summary>Turns the path of a restore into stored names where it leads below an encrypted directory.</summary>
internal static class EncryptedPath
{
    /// <param name="path">From the drive's root. Stored names stay as they are.</param>
    /// <exception cref="CommandException">No mount here can translate it.</exception>
    public static string Translate(DriveConnection drive, SnapshotInfo source, string path, Caution caution)
    {
        string[] names = path.Split('/', StringSplitOptions.RemoveEmptyEntries);
        if (!HasPlaintextBelowEncrypted(drive, source.Root, names)
            && !HasPlaintextBelowEncrypted(drive, FileHandle.Root, names))
        {
            caution.Accept(MayHaveNewKey(drive, names) ? ["\"bfs rewrite\" may have moved PATH to a newer key, and its "
                + "directory would then have the name twice. Restore that directory, or give the plain name on a "
                + "machine with a grant."] : []);
            return path;
        }
        string? mount = drive.Mounts.Where(one => one.Top.Length == 0).Select(one => one.MountPoint)
            .FirstOrDefault(point => Directory.Exists($"{point}/.snapshots/{source.Name}"));
        if (mount is null || !OperatingSystem.IsLinux())
        {
            throw Refusal("no mount of the whole drive on Linux is here to encrypt its names");
        }
        string[] stored = new string[names.Length];
        for (int i = 0; i < names.Length; i++)
        {
            string above = string.Join('/', names[..i]);
            (string? then, bool existed) = Find($"{mount}/.snapshots/{source.Name}/{above}", names[i]);
            (string? now, bool exists) = Find($"{mount}/{above}", names[i]);
            if (existed && exists && then != now)
            {
                // The directory would get the name twice.
                throw new CommandException($"\"{PrintableName.Of(RawPath.Encode(names[i]))}\" has been encrypted "
                    + "under another key since the snapshot. Restore the directory above it, or copy it from "
                    + ".snapshots; nothing was changed");
            }
            stored[i] = (existed ? then : now ?? then)
                ?? throw new CommandException("PATH is neither in the snapshot nor on the drive");
        }
        string translated = string.Join('/', stored);
        return RawPath.Encode(translated).Length <= SnapshotWire.MaxPathBytes ? translated
            : throw Refusal("its encrypted names are too long");
    }

    private static CommandException Refusal(string reason) =>
        new($"PATH is below an encrypted directory, and {reason}. Restore a directory above it, or give the "
            + "stored names");

    /// <summary>It sends no name to an encrypted directory.</summary>
    private static bool HasPlaintextBelowEncrypted(DriveConnection drive, FileHandle root, string[] names)
    {
        RawReply reply = names.Length == 0 ? new RawReply(Errno.ENOENT, [])
            : drive.Invoke(DriveCall.On(FileOp.GetAttr, root));
        for (int i = 0; i < names.Length && reply.Status == Errno.Ok; i++)
        {
            FileAttributes directory = reply.Reader.Attributes();
            if (directory.IsEncrypted || i == names.Length - 1)
            {
                return directory.IsEncrypted && names[i..].Any(name => StoredName.KeyOf(RawPath.Encode(name)) == 0);
            }
            reply = drive.Invoke(DriveCall.On(FileOp.Lookup, directory.Handle, RawPath.Encode(names[i])));
        }
        return false;
    }

    /// <summary>Whether the drive lacks a stored name whose key is older than its directory's.</summary>
    private static bool MayHaveNewKey(DriveConnection drive, string[] names)
    {
        if (!Array.Exists(names, name => StoredName.KeyOf(RawPath.Encode(name)) != 0))
        {
            return false;
        }
        RawReply reply = drive.Invoke(DriveCall.On(FileOp.GetAttr, FileHandle.Root));
        for (int i = 0; i < names.Length && reply.Status == Errno.Ok; i++)
        {
            (FileAttributes directory, byte[] name) = (reply.Reader.Attributes(), RawPath.Encode(names[i]));
            reply = drive.Invoke(DriveCall.On(FileOp.Lookup, directory.Handle, name));
            if (reply.Status == Errno.ENOENT)
            {
                return StoredName.KeyOf(name) < directory.Encryption.Key;
            }
        }
        return false;
    }

    /// <returns>The stored name, or null if there is no such directory; and whether the entry exists.</returns>
    [SupportedOSPlatform("linux")]
    private static (string? Stored, bool Exists) Find(string directory, string name)
    {
        using var control = EncryptionControl.Open(RawPath.Encode(directory));
        Outcome<byte[]> stored = control.Call(EncryptionCalls.FindStoredName, RawPath.Encode(name));
        if (stored.Failed)
        {
            return stored.Error is Errno.ENOENT or Errno.ENOTDIR ? (null, false) : throw Refusal(
                stored.Error == Errno.ENOKEY ? "this machine has no key for it"
                    : $"its names cannot be encrypted: {Native.ErrorText((int)stored.Error)}");
        }
        bool exists = Native.StatusAt(Native.WorkingDirectory, [.. RawPath.Encode($"{directory}/{name}"), 0],
            Native.AtNoFollow, Native.StatusTypeAndSize, out _) == 0;
        return (StoredName.KeyOf(stored.Value) == 0 ? name : Encoding.ASCII.GetString(stored.Value), exists);
    }
}
