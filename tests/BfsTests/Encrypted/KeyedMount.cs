using System.Text;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.WriteBack;
using BfsCore.Crypto;
using BfsDrive.Encryption;
using BfsDrive.Protocol;
using BfsTests.Fuse;
using FileAttributes = BfsDrive.Protocol.FileAttributes;

namespace BfsTests.Encrypted;

/// <summary>System calls on a mount of an <see cref="EncryptedDrive"/>.</summary>
internal sealed class KeyedMount(TestDrive drive, byte[] publicKey, TimedMount mount)
{
    public static readonly Caller Root = LoopMount.Root;

    public byte[] PublicKey => publicKey;

    public TimedMount Timed => mount;

    public FileOperations Files => mount.Files;

    public static byte[] Bytes(string text) => Encoding.UTF8.GetBytes(text);

    public T Ok<T>(ValueTask<Outcome<T>> call)
    {
        Outcome<T> outcome = drive.Wait(call);
        Assert.Equal(Errno.Ok, outcome.Error);
        return outcome.Value;
    }

    public void Ok(ValueTask<Errno> call) => Assert.Equal(Errno.Ok, drive.Wait(call));

    public Errno Enable(FileHandle directory, RecoveryKey recovery)
    {
        using KeySigner pair = recovery.CreatePair();
        return drive.Wait(Files.Keyrings.EnableAsync(EncryptedDrive.Root, directory, pair.PublicKey, call: null));
    }

    public Errno Grant(FileHandle root, byte[] client) =>
        drive.Wait(Files.Keyrings.GrantAsync(EncryptedDrive.Root, root, client, call: null));

    public Outcome<EncryptionStatus> Describe(FileHandle directory) =>
        drive.Wait(Files.Keyrings.DescribeAsync(EncryptedDrive.Root, directory, call: null));

    public Keyring KeyringOf(FileHandle root) => Describe(root).Value.Keyring!;

    /// <param name="revoked">Fingerprints.</param>
    public Errno Rotate(FileHandle root, byte[][] revoked, RecoveryKey? recovery = null)
    {
        using KeySigner? pair = recovery?.CreatePair();
        return drive.Wait(Files.Keyrings.RotateAsync(EncryptedDrive.Root, root, KeyringOf(root).Layout.Serial, revoked,
            pair?.PublicKey, call: null));
    }

    public Errno Rmdir(FileHandle directory, string name) => drive.Wait(Files.RmdirAsync(Root, directory, Bytes(name)));

    public Outcome<FileAttributes> Find(FileHandle directory, string name) => mount.Find(name, directory);

    public FileHandle HandleOf(FileHandle directory, string name) =>
        Ok(Files.LookupAsync(Root, directory, Bytes(name))).Handle;

    public FileHandle Mkdir(FileHandle directory, string name) =>
        Ok(Files.MkdirAsync(Root, directory, Bytes(name), 0x1ff)).Handle;

    public Outcome<OpenFile> TryCreate(FileHandle directory, string name) =>
        drive.Wait(Files.CreateAsync(Root, directory, Bytes(name), 0x1a4, OpenMode.ReadWrite | OpenMode.Exclusive));

    public Errno Rename(FileHandle from, string name, FileHandle to, string newName) =>
        drive.Wait(Files.RenameAsync(Root, from, Bytes(name), to, Bytes(newName), RenameFlags.None));

    public FileHandle Save(FileHandle directory, string name, string text) => Save(directory, name, Bytes(text));

    public FileHandle Save(FileHandle directory, string name, byte[] data)
    {
        OpenFile file = mount.Create(name, directory);
        Write(file, 0, data);
        Close(file);
        return file.Handle;
    }

    public void Write(OpenFile file, long offset, ReadOnlySpan<byte> data) =>
        Ok(Files.WriteAsync(file, (ulong)offset, data, keepSetId: false, file.Appends));

    public void Truncate(FileHandle file, long size)
    {
        AttributeChange change = new(SetAttrMask.Size, 0, 0, 0, (ulong)size, 0, 0);
        Assert.Equal((ulong)size, Ok(Files.SetAttrAsync(Root, file, change)).SizeBytes);
    }

    public void Close(OpenFile file)
    {
        Ok(Files.FlushAsync(file));
        Files.Release(file);
    }

    public Outcome<byte[]> TryRead(OpenFile file, long offset, int count)
    {
        byte[] data = new byte[count];
        // A read must also write the zeros of holes.
        Array.Fill(data, (byte)0xEE);
        Outcome<int> read = drive.Wait(Files.ReadAsync(file, (ulong)offset, data, call: null));
        return read.Failed ? read.Error : data[..read.Value];
    }

    public byte[] Content(FileHandle handle)
    {
        OpenFile file = mount.Open(handle, OpenMode.Read | OpenMode.WithContent);
        Outcome<byte[]> read = TryRead(file, 0, (int)file.Attributes.SizeBytes + 1);
        Files.Release(file);
        Assert.Equal((Errno.Ok, file.Attributes.SizeBytes), (read.Error, (ulong)(read.Value?.Length ?? 0)));
        return read.Value!;
    }

    public string Text(FileHandle directory, string name) =>
        Encoding.UTF8.GetString(Content(HandleOf(directory, name)));

    public string Target(FileHandle directory, string name)
    {
        byte[] target = new byte[FileLimits.MaxSymlinkBytes];
        return Encoding.UTF8.GetString(target, 0, Ok(Files.ReadlinkAsync(Root, HandleOf(directory, name), target)));
    }

    public Errno SetXattr(FileHandle file, string name, string value, ExtendedChange change = ExtendedChange.Set) =>
        drive.Wait(Files.SetXattrAsync(Root, file, Bytes(name), change, Bytes(value)));

    /// <returns>Each as NAME=VALUE, sorted.</returns>
    public string[] Xattrs(FileHandle file)
    {
        byte[] buffer = new byte[FileLimits.MaxExtendedBytes];
        string Take(int length) => Encoding.UTF8.GetString(buffer, 0, length);
        return [.. Take(Ok(Files.ListXattrAsync(Root, file, buffer))).Split('\0', StringSplitOptions.RemoveEmptyEntries)
            .Select(name => $"{name}={Take(Ok(Files.GetXattrAsync(Root, file, Bytes(name), buffer)))}")
            .Order(StringComparer.Ordinal)];
    }

    /// <returns>Sorted, and without the dots.</returns>
    public string[] List(FileHandle handle, Errno end = Errno.Ok)
    {
        OpenFile directory = Files.OpenDirectory(Root, handle);
        List<string> names = [];
        Errno status = Errno.Ok;
        for (ulong cookie = 0, before = 1; status == Errno.Ok && cookie != before;)
        {
            (before, status) = (cookie, drive.Wait(Files.ReadDirectoryAsync(directory, cookie, 4096, call: null)));
            while (status == Errno.Ok && Files.TryPeekEntry(directory, out DirectoryEntry entry))
            {
                names.Add(Encoding.UTF8.GetString(entry.Name));
                cookie = entry.NextCookie;
                directory.NextEntry();
            }
        }
        Files.Release(directory);
        Assert.Equal(end, status);
        return [.. names.Where(name => name is not ("." or "..")).Order(StringComparer.Ordinal)];
    }

    /// <summary>As "bfs rewrite" does for one file or directory.</summary>
    public void Rewrite(FileHandle handle, bool isDirectory)
    {
        OpenFile file = isDirectory ? Files.OpenDirectory(Root, handle) : mount.Open(handle, OpenMode.Read);
        for (ulong at = 0; at != RewriteStep.End;)
        {
            at = Ok(Files.RewriteKeysAsync(file, at, call: null)).Next;
        }
        Files.Release(file);
    }
}
