using System.IO.Pipes;
using BfsClient;
using BfsClient.Admin.Mounts;

namespace BfsTests.Commands;

/// <summary>The pipe through which "bfs unmount" reaches the relay of a Windows drive.</summary>
public sealed class RelayControlTests
{
    /// <summary>As when the first command is interrupted with Ctrl-C.</summary>
    [Fact]
    public void A_requester_that_leaves_before_its_answer_does_not_block_the_next()
    {
        // Not this process's own number, which another test uses.
        int pid = -Environment.ProcessId;
        using ManualResetEventSlim asked = new(), left = new();
        using var control = new RelayControl(pid, (_, done) =>
        {
            asked.Set();
            left.Wait(TimeSpan.FromMinutes(1), CancellationToken.None);
            done(new MountResult("in use"));
        });
        using (var pipe = new NamedPipeClientStream(".", RelayControl.NameOf(pid), PipeDirection.InOut))
        {
            pipe.Connect(TimeSpan.FromMinutes(1));
            pipe.Write("unmount\n"u8);
            Assert.True(asked.Wait(TimeSpan.FromMinutes(1), TestContext.Current.CancellationToken));
        }
        left.Set();
        string? answer = null;
        var next = new Thread(() => answer = RelayControl.Ask(pid, lazy: false)) { IsBackground = true };
        next.Start();
        Assert.True(next.Join(TimeSpan.FromMinutes(1)));
        Assert.Equal("in use", answer);
    }
}
