using System.Globalization;
using System.IO.Pipes;
using System.Net.Sockets;

namespace BfsClient.Admin.Mounts;

/// <summary>
/// Lets "bfs unmount" ask the relay of a Windows drive to unmount, since Dokan allows only administrators to unmount
/// from outside. The relay listens on a named pipe that this user and administrators may write.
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

    /// <param name="unmount">Unmounts, lazily or not, and reports the result.</param>
    public RelayControl(int pid, Action<bool, Action<MountResult>> unmount)
    {
        _unmount = unmount;
        _pipe = new NamedPipeServerStream(NameOf(pid), PipeDirection.InOut, maxNumberOfServerInstances: 1);
        new Thread(Serve) { IsBackground = true }.Start();
    }

    /// <summary>Asks a relay to unmount.</summary>
    /// <returns>An error message; empty if the drive is unmounted.</returns>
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
            // The relay has unmounted and exited before it could answer.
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
        // The requester must still get its answer.
        _answering.Wait(AnswerMillis);
        _pipe.Dispose();
        _answering.Dispose();
    }

    internal static string NameOf(int pid) => string.Create(CultureInfo.InvariantCulture, $"bfs-relay-{pid}");

    private void Serve()
    {
        while (!_ends)
        {
            try
            {
                _pipe.WaitForConnection();
                _answering.Wait();
                try
                {
                    Answer();
                }
                finally
                {
                    _answering.Release();
                    _pipe.Disconnect();
                }
            }
            catch (Exception e) when (e is IOException or SocketException or ObjectDisposedException
                or InvalidOperationException)
            {
                // The requester has gone, or this relay is exiting.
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
