using System.Text;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.Windows;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;
using BfsTests.Fuse;

namespace BfsTests.Windows;

/// <summary>The real file service, as Windows sees it, and beside it a mount of Linux on the same drive.</summary>
internal sealed class WindowsDrive : IDisposable
{
    public const uint User = 1000;
    public const AccessRights ReadWrite = AccessRights.GenericRead | AccessRights.GenericWrite;

    private readonly TestDrive _drive;
    private readonly LoopMount _here;
    private readonly LoopMount _there;

    /// <param name="key">Of both mounts, as for two mounts of one machine.</param>
    public WindowsDrive(long sizeBytes = 256 << 20, ClientKey? key = null)
    {
        _drive = new TestDrive(sizeBytes) { FollowsWallClock = true };
        _here = new LoopMount(drive: _drive, key: key);
        _there = new LoopMount(drive: _drive, client: 1, attributeMicros: 0, key: key);
        Assert.Equal(Errno.Ok, _here.Wait(_here.Stack.StartAsync()));
        // The root belongs to whoever made the cluster.
        var owner = new AttributeChange(SetAttrMask.Uid | SetAttrMask.Gid, 0, User, User, 0, 0, 0);
        Assert.Equal(Errno.Ok, _there.Wait(_there.Files.SetAttrAsync(LoopMount.Root, FileHandle.Root, owner)).Error);
        Files = new WindowsFileSystem(_here.Files, new Caller(User, User), () => _here.NowMicros)
        {
            Lost = (name, error) => Lost.Add((name, error)),
        };
    }

    public WindowsFileSystem Files { get; private set; }

    public List<(string Name, Errno Error)> Lost { get; } = [];

    public LoopMount Client => _here;

    public T Wait<T>(ValueTask<T> call) => _here.Wait(call);

    public Opening TryOpen(string path, FileMode mode = FileMode.Open, AccessRights access = ReadWrite,
        bool directory = false,
        System.IO.FileAttributes attributes = 0, bool deleteOnClose = false) =>
        Wait(Files.OpenAsync(path, access, mode, attributes,
            (directory ? CreateOptions.Directory : 0) | (deleteOnClose ? CreateOptions.DeleteOnClose : 0)));

    public OpenedFile Open(string path, FileMode mode = FileMode.Open, AccessRights access = ReadWrite,
        bool directory = false)
    {
        Opening opening = TryOpen(path, mode, access, directory);
        Assert.Equal(NtStatus.Success, opening.Status);
        return opening.File!;
    }

    public void Close(OpenedFile file, bool delete = false)
    {
        _here.Wait(Files.CleanupAsync(file, delete));
        Files.Close(file);
    }

    public void Write(string path, string text)
    {
        OpenedFile file = Open(path, FileMode.Create);
        Assert.Equal(text.Length, Wait(Files.WriteAsync(file, 0, Encoding.UTF8.GetBytes(text), false, false)).Value);
        Close(file);
    }

    public string Read(string path)
    {
        OpenedFile file = Open(path, access: AccessRights.GenericRead);
        byte[] data = new byte[1 << 16];
        Answer<int> read = Wait(Files.ReadAsync(file, 0, data));
        Assert.Equal(NtStatus.Success, read.Status);
        Close(file);
        return Encoding.UTF8.GetString(data, 0, read.Value);
    }

    public NtStatus Delete(string path)
    {
        Opening opening = TryOpen(path, access: AccessRights.Delete);
        if (opening.File is null)
        {
            return opening.Status;
        }
        NtStatus status = Wait(Files.MayDeleteAsync(opening.File));
        Close(opening.File, delete: status == NtStatus.Success);
        return status;
    }

    public NtStatus Move(string path, string newPath, bool replace = false)
    {
        OpenedFile file = Open(path, access: AccessRights.Delete);
        NtStatus status = Wait(Files.MoveAsync(file, newPath, replace));
        Close(file);
        return status;
    }

    public string[] Names(string path, string pattern = "*")
    {
        OpenedFile directory = Open(path, access: AccessRights.ReadData, directory: true);
        Answer<List<FoundFile>> found = Wait(Files.FindAsync(directory, pattern));
        Close(directory);
        Assert.Equal(NtStatus.Success, found.Status);
        return [.. found.Value.Select(f => f.Name).Order(StringComparer.Ordinal)];
    }

    public FileDetails Details(string path)
    {
        OpenedFile file = Open(path, access: AccessRights.ReadAttributes);
        FileDetails details = Wait(Files.DetailsAsync(file)).Value;
        Close(file);
        return details;
    }

    /// <summary>Takes a snapshot, and from now on shows that instead of the live drive.</summary>
    public void MountSnapshot() => Files = new WindowsFileSystem(_here.Files, new Caller(User, User),
        () => _here.NowMicros, new MountRoot(SnapshotWire.HandleOf(_drive.TakeSnapshot("a"), FileHandle.Root.Inode)));

    /// <summary>What a Linux mount does.</summary>
    public T OnLinux<T>(Func<FileOperations, Caller, ValueTask<T>> call) =>
        _there.Wait(call(_there.Files, new Caller(User, User)));

    /// <summary>A file that a Linux mount makes in the root.</summary>
    public FileHandle MakeOnLinux(string name, string text, uint mode = 0x1A4)
    {
        OpenFile file = OnLinux((f, c) =>
            f.CreateAsync(c, FileHandle.Root, Encoding.UTF8.GetBytes(name), mode, OpenMode.ReadWrite)).Value;
        OnLinux((f, _) => f.WriteAsync(file, 0, Encoding.UTF8.GetBytes(text), false));
        Assert.Equal(Errno.Ok, OnLinux((f, _) => f.FlushAsync(file)));
        _there.Files.Release(file);
        return file.Handle;
    }

    public string ReadOnLinux(string name)
    {
        OpenFile file = OnLinux((f, c) => f.OpenAsync(c, LookupOnLinux(name).Handle, OpenMode.Read)).Value;
        byte[] data = new byte[1 << 16];
        int length = OnLinux((f, _) => f.ReadAsync(file, 0, data, null)).Value;
        _there.Files.Release(file);
        return Encoding.UTF8.GetString(data, 0, length);
    }

    public BfsDrive.Protocol.FileAttributes LookupOnLinux(string name) =>
        OnLinux((f, c) => f.LookupAsync(c, FileHandle.Root, Encoding.UTF8.GetBytes(name))).Value;

    public void Dispose()
    {
        _there.Dispose();
        _here.Dispose();
        _drive.Dispose();
    }
}
