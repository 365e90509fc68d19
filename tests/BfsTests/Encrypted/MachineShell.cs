using System.Text;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;
using FileAttributes = BfsDrive.Protocol.FileAttributes;

namespace BfsTests.Encrypted;

/// <summary>
/// What ordinary programs do on a mount, by path, with the fallbacks that make them leak. Each call that succeeds is
/// applied to the model.
/// </summary>
internal sealed class MachineShell(TestDrive drive, KeyedMount mount, DriveModel model)
{
    private static readonly Caller s_root = KeyedMount.Root;

    /// <summary>Is told of each file that was written and synced.</summary>
    public Action<string>? Written { get; init; }

    public static string ParentOf(string path) => path[..path.LastIndexOf('/')];

    public static string NameOf(string path) => path[(path.LastIndexOf('/') + 1)..];

    public Outcome<FileAttributes> Stat(string path)
    {
        Outcome<FileAttributes> at = drive.Wait(mount.Files.GetAttrAsync(s_root, FileHandle.Root));
        foreach (string name in path.Split('/', StringSplitOptions.RemoveEmptyEntries))
        {
            at = at.Failed ? at : mount.Find(at.Value.Handle, name);
        }
        return at;
    }

    /// <summary>mkdir -p.</summary>
    public Errno MakeDirectories(string path)
    {
        Errno status = Stat(path).Error;
        if (status != Errno.ENOENT || (status = MakeDirectories(ParentOf(path))) != Errno.Ok)
        {
            return status;
        }
        status = drive.Wait(mount.Files.MkdirAsync(s_root, DirectoryOf(path), BytesOfName(path), 0x1ed)).Error;
        return IfOk(status, () => model.AddDirectory(path));
    }

    /// <summary>Creates or replaces a file, and syncs it.</summary>
    public Errno Write(string path, string text)
    {
        Outcome<FileAttributes> found = Stat(path);
        if (found.Error is not (Errno.Ok or Errno.ENOENT) || Stat(ParentOf(path)).Failed)
        {
            return found.Error;
        }
        Outcome<OpenFile> file = drive.Wait(found.Failed
            ? mount.Files.CreateAsync(s_root, DirectoryOf(path), BytesOfName(path), 0x1a4, OpenMode.ReadWrite)
            : mount.Files.OpenAsync(s_root, found.Value.Handle, OpenMode.ReadWrite | OpenMode.Truncate));
        if (file.Failed)
        {
            return file.Error;
        }
        model.SetFile(path, "");
        Errno status = drive.Wait(mount.Files.WriteAsync(file.Value, 0, KeyedMount.Bytes(text), keepSetId: false));
        mount.Ok(mount.Files.FsyncAsync(file.Value));
        mount.Close(file.Value);
        return IfOk(status, () =>
        {
            model.SetFile(path, text);
            Written?.Invoke(path);
        });
    }

    public Outcome<string> Read(string path)
    {
        Outcome<FileAttributes> found = Stat(path);
        Outcome<OpenFile> file = found.Failed ? found.Error
            : drive.Wait(mount.Files.OpenAsync(s_root, found.Value.Handle, OpenMode.Read));
        if (file.Failed)
        {
            return file.Error;
        }
        Outcome<byte[]> data = mount.TryRead(file.Value, 0, 1 << 16);
        mount.Files.Release(file.Value);
        return data.Failed ? data.Error : Encoding.UTF8.GetString(data.Value);
    }

    /// <summary>mv, which copies and removes after EXDEV.</summary>
    public Errno Move(string from, string to)
    {
        Errno status = Stat(from).Error is not Errno.Ok and var missing ? missing : Stat(ParentOf(to)).Error;
        if (status == Errno.Ok)
        {
            status = IfOk(mount.Rename(DirectoryOf(from), NameOf(from), DirectoryOf(to), NameOf(to)),
                () => model.Move(from, to));
        }
        if (status == Errno.EXDEV && (status = Copy(from, to)) == Errno.Ok)
        {
            return Remove(from);
        }
        return status;
    }

    /// <summary>By the FreeDesktop.org specification. Like Python's shutil.move, it copies after any error.</summary>
    public Errno Trash(string path)
    {
        string target = $"/.Trash-0/files/{NameOf(path)}";
        Errno status = Stat(path).Error;
        foreach (Func<Errno> step in (Func<Errno>[])
        [
            () => MakeDirectories("/.Trash-0/info"),
            () => Write($"/.Trash-0/info/{NameOf(path)}.trashinfo", $"Path={path}"),
            () => MakeDirectories(ParentOf(target)),
            () => Move(path, target) == Errno.Ok ? Errno.Ok : Copy(path, target),
        ])
        {
            status = status == Errno.Ok ? step() : status;
        }
        return status;
    }

    /// <summary>rm -r, which also works without the key.</summary>
    /// <param name="plainPathOf">Translates a path with stored names for the model.</param>
    public Errno Remove(string path, Func<FileHandle, string>? plainPathOf = null)
    {
        Outcome<FileAttributes> found = Stat(path);
        if (found.Failed)
        {
            return found.Error;
        }
        bool isDirectory = FileTypes.IsDirectory(found.Value);
        foreach (string name in isDirectory ? List(found.Value.Handle).Value ?? [] : [])
        {
            _ = Remove($"{path}/{name}", plainPathOf);
        }
        string plain = plainPathOf?.Invoke(found.Value.Handle) ?? path;
        return IfOk(isDirectory ? mount.Rmdir(DirectoryOf(path), NameOf(path))
            : drive.Wait(mount.Files.UnlinkAsync(s_root, DirectoryOf(path), BytesOfName(path))),
            () => model.Remove(plain));
    }

    /// <summary>bfs rewrite.</summary>
    public Errno Rewrite(FileHandle handle, bool isDirectory = true)
    {
        Outcome<OpenFile> file = isDirectory ? mount.Files.OpenDirectory(s_root, handle)
            : drive.Wait(mount.Files.OpenAsync(s_root, handle, OpenMode.Read));
        Outcome<RewriteStep> step = file.Failed ? file.Error : new RewriteStep(0);
        while (!step.Failed && step.Value.Next != RewriteStep.End)
        {
            step = drive.Wait(mount.Files.RewriteKeysAsync(file.Value, step.Value.Next, call: null));
        }
        if (!file.Failed)
        {
            mount.Files.Release(file.Value);
        }
        return step.Failed || !isDirectory ? step.Error
            : mount.List(handle).Select(name => mount.Find(handle, name).Value)
                .Select(entry => Rewrite(entry.Handle, FileTypes.IsDirectory(entry))).Append(Errno.Ok).Max();
    }

    private static byte[] BytesOfName(string path) => KeyedMount.Bytes(NameOf(path));

    private static Errno IfOk(Errno status, Action apply)
    {
        if (status == Errno.Ok)
        {
            apply();
        }
        return status;
    }

    private FileHandle DirectoryOf(string path) => Stat(ParentOf(path)).Value.Handle;

    private Outcome<string[]> List(FileHandle handle)
    {
        OpenFile directory = mount.Files.OpenDirectory(s_root, handle);
        Errno status = drive.Wait(mount.Files.ReadDirectoryAsync(directory, 0, 4096, call: null));
        mount.Files.Release(directory);
        return status != Errno.Ok ? status : mount.List(handle);
    }

    private Errno Copy(string from, string to)
    {
        FileAttributes source = Stat(from).Value;
        if (!FileTypes.IsDirectory(source))
        {
            return Read(from) is var text && text.Failed ? text.Error : Write(to, text.Value);
        }
        Outcome<string[]> names = MakeDirectories(to) is not Errno.Ok and var refusal ? refusal : List(source.Handle);
        return names.Failed ? names.Error
            : names.Value.Select(name => Copy($"{from}/{name}", $"{to}/{name}")).Append(Errno.Ok).Max();
    }
}
