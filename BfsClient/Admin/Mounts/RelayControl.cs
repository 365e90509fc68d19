using System.Globalization;
using System.IO.Pipes;
using System.Net.Sockets;

namespace BfsClient.Admin.Mounts;

/// <summary>
/// How "bfs unmount" has the relay of a Windows drive unmount it: Dokan lets only administrators do that from outside.
/// The relay listens on a named pipe, to which Windows lets this user and administrators write.
/// </summary>
internal sealed class RelayControl : IDisposable
{
    private const string Unmount = "unmount";
    private const string UnmountLazily = "unmount lazily";
    private const int ConnectMillis = 5_000;
    private const int AnswerMillis = 1_000;

    private readonly Action<bool, Action<MountResult>> _unmount;
    private readonly NamedPipeServerStream _pipe;
    private readonly SemaphoreSlim _answering = new(1);
    private volatile bool _ends;

    /// <param name="unmount">Unmounts, lazily or not, and tells how that went.</param>
    public RelayControl(int pid, Action<bool, Action<MountResult>> unmount)
    {
        _unmount = unmount;
        _pipe = new NamedPipeServerStream(NameOf(pid), PipeDirection.InOut, maxNumberOfServerInstances: 1);
        new Thread(Serve) { IsBackground = true }.Start();
    }

    /// <summary>Asks a relay to unmount.</summary>
    /// <returns>What speaks against it; empty when the drive is unmounted.</returns>
    public static string Ask(int pid, bool lazy)
    {
        try
        {
            using var pipe = new NamedPipeClientStream(".", NameOf(pid), PipeDirection.InOut);
            pipe.Connect(ConnectMillis);
            using var writer = new StreamWriter(pipe, leaveOpen: true) { AutoFlush = true };
            writer.WriteLine(lazy ? UnmountLazily : Unmount);
            using var reader = new StreamReader(pipe, leaveOpen: true);
            return reader.ReadLine() ?? "";
        }
        catch (IOException)
        {
            // It has ended, and so unmounted, before it could answer.
            return "";
        }
        catch (TimeoutException)
        {
            return $"process {pid}, which serves the drive, does not answer";
        }
        catch (UnauthorizedAccessException)
        {
            return "another user mounted the drive: unmount it as that user or as an administrator";
        }
    }

    public void Dispose()
    {
        _ends = true;
        // Whoever had it unmounted is to hear of that.
        _answering.Wait(AnswerMillis);
        _pipe.Dispose();
        _answering.Dispose();
    }

    private static string NameOf(int pid) => string.Create(CultureInfo.InvariantCulture, $"bfs-relay-{pid}");

    private void Serve()
    {
        while (!_ends)
        {
            try
            {
                _pipe.WaitForConnection();
                _answering.Wait();
                Answer();
                _answering.Release();
                _pipe.Disconnect();
            }
            catch (Exception e) when (e is IOException or SocketException or ObjectDisposedException
                or InvalidOperationException)
            {
                // Who asked is gone, or this relay ends.
            }
        }
    }

    private void Answer()
    {
        using var reader = new StreamReader(_pipe, leaveOpen: true);
        string? asked = reader.ReadLine();
        if (asked is not (Unmount or UnmountLazily))
        {
            return;
        }
        using var answered = new ManualResetEventSlim();
        string error = "";
        _unmount(asked == UnmountLazily, result =>
        {
            error = result.Error;
            answered.Set();
        });
        answered.Wait();
        using var writer = new StreamWriter(_pipe, leaveOpen: true) { AutoFlush = true };
        writer.WriteLine(error.ReplaceLineEndings(" "));
    }
}
