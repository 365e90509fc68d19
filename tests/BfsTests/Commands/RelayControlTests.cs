using BfsClient.Commands.Relays;
using BfsClient.Mount;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.Statistics;
using BfsDrive.Protocol;
using BfsTests.Watching;

namespace BfsTests.Commands;

/// <summary>The socket or pipe through which "bfs top" and "bfs unmount" reach a relay.</summary>
public sealed class RelayControlTests : IDisposable
{
    private static readonly TimeSpan s_patience = TimeSpan.FromMinutes(1);

    private readonly string _directory = Directory.CreateTempSubdirectory("bfs-control-").FullName;

    private string SocketPath => Path.Combine(_directory, "1024.sock");

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_silent_or_confused_peer_does_not_delay_a_snapshot(bool isPipe)
    {
        ControlEndpoint endpoint = isPipe || !OperatingSystem.IsLinux()
            ? new PipeEndpoint(int.MinValue + Environment.ProcessId) : new SocketEndpoint(SocketPath);
        RelaySnapshot served = Snapshots.Of(new CallCounters(), uptimeMicros: 7) with
        {
            MountPoint = "/a\nb",
            Waiting = [new WaitingCall("read", 1, 2, 3, WaitCause.NoQuorum, "why")],
        };
        using var control = new RelayControl(endpoint, unmount: null!, () => Task.FromResult(served));
        using Stream silent = endpoint.Connect(s_patience)!, confused = endpoint.Connect(s_patience)!;
        confused.Write("what?\n"u8);

        RelaySnapshot read = (await RelayControl.AskForSnapshotAsync(endpoint, s_patience))!;

        Assert.Equal((7, "/a\nb"), (read.UptimeMicros, read.MountPoint));
        Assert.Equal(served.Waiting, read.Waiting);
        Assert.Equal(-1, confused.ReadByte());
    }

    [Fact]
    [System.Runtime.Versioning.SupportedOSPlatform("linux")]
    public async Task The_socket_is_private_and_a_stopped_relay_is_told_from_an_earlier_one()
    {
        var endpoint = new SocketEndpoint(SocketPath);
        Assert.Null(await RelayControl.AskForSnapshotAsync(endpoint, s_patience));
        using (endpoint.Listen())
        {
            Assert.Equal(UnixFileMode.UserRead | UnixFileMode.UserWrite, File.GetUnixFileMode(SocketPath));
            // More than the backlog takes.
            await Task.WhenAll(Enumerable.Range(0, 80).Select(_ => Assert.ThrowsAsync<TimeoutException>(() =>
                RelayControl.AskForSnapshotAsync(endpoint, TimeSpan.FromMilliseconds(50)))));
        }
        Assert.False(File.Exists(SocketPath));
    }

    [Fact]
    public void Operations_are_forwarded_and_those_that_are_late_are_dropped()
    {
        var endpoint = new PipeEndpoint(int.MinValue / 2 + Environment.ProcessId);
        bool isDropped = false;
        using var control = new RelayControl(endpoint, unmount: null!, snapshot: null!, (operations, late) =>
        {
            late.Register(() => isDropped = true);
            return operations is [[0]] ? new TaskCompletionSource<RawReply[]>().Task
                : Task.FromResult<RawReply[]>([.. operations.Select(one => new RawReply(Errno.ENOENT, one))]);
        });

        RawReply[] replies = RelayControl.AskToInvoke(endpoint, [[1], new byte[5000]], s_patience)!;

        Assert.Equal([(Errno.ENOENT, 1), (Errno.ENOENT, 5000)], replies.Select(r => (r.Status, r.Body.Length)));
        Assert.Throws<TimeoutException>(() => RelayControl.AskToInvoke(endpoint, [[0]], TimeSpan.Zero));
        ClusterFixture.WaitFor(() => isDropped);
    }

    [Theory]
    [InlineData(FileOp.Unlink)]
    [InlineData(FileOp.ReclaimOrphans)]
    [InlineData(FileOp.Return)]
    internal async Task Operations_that_would_disturb_the_mount_are_not_forwarded(FileOp op) =>
        Assert.Equal(Errno.EINVAL,
            (await RawReply.InvokeAsync(invoker: null!, new Credentials(0, 0, []).Encode(op), call: null)).Status);

    /// <summary>As when the first command is interrupted with Ctrl-C.</summary>
    [Fact]
    public void A_requester_that_leaves_before_its_answer_does_not_block_the_next()
    {
        // Not this process's own number, which another test uses.
        int pid = -Environment.ProcessId;
        using ManualResetEventSlim asked = new(), left = new();
        var endpoint = new PipeEndpoint(pid);
        using var control = new RelayControl(endpoint, (_, done) =>
        {
            asked.Set();
            left.Wait(TimeSpan.FromMinutes(1), CancellationToken.None);
            done(new MountResult("in use"));
        }, snapshot: null!);
        using (Stream pipe = endpoint.Connect(s_patience))
        {
            pipe.Write("unmount\n"u8);
            Assert.True(asked.Wait(TimeSpan.FromMinutes(1), TestContext.Current.CancellationToken));
        }
        left.Set();
        string? answer = null;
        var next = new Thread(() => answer = RelayControl.AskToUnmount(endpoint, pid, lazy: false))
        {
            IsBackground = true,
        };
        next.Start();
        Assert.True(next.Join(TimeSpan.FromMinutes(1)));
        Assert.Equal("in use", answer);
    }
}
