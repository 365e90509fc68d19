using System.Text;
using BfsClient.Mount.Windows;
using BfsTests.Fuse;

namespace BfsTests.Windows;

/// <summary>A drive on Windows that stays mounted while all replicas lose power.</summary>
public sealed class WindowsRollbackTests : IDisposable
{
    private readonly TestDrive _drive = new(TestDrive.SmallBytes) { CanLosePower = true };
    private WindowsFileSystem _files = null!;

    public void Dispose() => _drive.Dispose();

    /// <summary>An empty file named "File" is on the disks.</summary>
    private void Start(bool delegates)
    {
        TimedMount mount = new(_drive, delegates);
        mount.WarmUp();
        _files = new WindowsFileSystem(mount.Files, LoopMount.Root, () => _drive.ClockNanos / 1000);
        Assert.Equal(BfsDrive.Protocol.Errno.Ok, mount.Fsync(mount.Create("File")));
    }

    private Opening Open(string path, CreateOptions options = 0) =>
        _drive.Wait(_files.OpenAsync(path, WindowsDrive.ReadWrite, FileMode.Open, options: options));

    private NtStatus Append(OpenedFile file, string text) =>
        _drive.Wait(_files.WriteAsync(file, -1, Encoding.UTF8.GetBytes(text), toEnd: true, isPaging: false)).Status;

    private string Read(string path)
    {
        byte[] data = new byte[100];
        return Encoding.UTF8.GetString(data, 0, _drive.Wait(_files.ReadAsync(Open(path).File!, 0, data)).Value);
    }

    /// <summary>Long enough for the mount to send what it has, too short for its own sync.</summary>
    private void LosePowerSoon()
    {
        _drive.Idle(0.2);
        _drive.LosePower();
        _drive.Idle(6);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Writes_lengths_and_renames_through_a_write_through_handle_survive(bool delegates)
    {
        Start(delegates);
        OpenedFile file = Open("\\File", CreateOptions.WriteThrough).File!;
        Assert.Equal(NtStatus.Success, Append(file, "durable"));
        LosePowerSoon();
        Assert.Equal("durable", Read("\\File"));
        Assert.Equal(NtStatus.Success, _drive.Wait(_files.SetLengthAsync(file, 3)));
        LosePowerSoon();
        Assert.Equal("dur", Read("\\File"));
        Assert.Equal(NtStatus.Success, _drive.Wait(_files.MoveAsync(file, "\\moved", replace: false)));
        LosePowerSoon();
        Assert.Equal(NtStatus.Success, Open("\\moved").Status);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void An_undone_write_is_replayed_and_fails_no_flush(bool delegates)
    {
        Start(delegates);
        OpenedFile file = Open("\\File").File!;
        Assert.Equal(NtStatus.Success, Append(file, "kept"));
        LosePowerSoon();
        Assert.Equal((NtStatus.Success, "kept"), (_drive.Wait(_files.FlushAsync(file)), Read("\\File")));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void An_undone_rename_is_replayed(bool delegates)
    {
        Start(delegates);
        Assert.Equal(NtStatus.Success, _drive.Wait(_files.MoveAsync(Open("\\FILE").File!, "\\moved", false)));
        LosePowerSoon();
        Assert.Equal((NtStatus.ObjectNameNotFound, NtStatus.Success), (Open("\\FILE").Status, Open("\\MOVED").Status));
    }
}
