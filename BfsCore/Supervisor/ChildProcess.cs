using System.Diagnostics;
using BfsCore.Platform;

namespace BfsCore.Supervisor;

/// <summary>
/// A child of the recovery monitor, with line-based pipes in both directions. It inherits the monitor's standard error.
/// </summary>
[System.Runtime.Versioning.SupportedOSPlatform("linux")]
internal sealed class ChildProcess : IDisposable
{
    private const int MaxLineBytes = 1 << 20;
    private const int SigTerm = 15;

    private readonly Process _process;
    private readonly Lock _sending = new();

    private ChildProcess(Process process, Action<string> onLine)
    {
        _process = process;
        Pid = process.Id;
        Ended = WaitAsync(ReadAsync(onLine));
    }

    public int Pid { get; }

    /// <summary>
    /// Completes with the exit code (128 + signal if killed) once the process has exited and all its lines have been
    /// read.
    /// </summary>
    public Task<int> Ended { get; }

    /// <param name="program">See <see cref="ProgramFile"/>.</param>
    /// <param name="onLine">Called with each line that it writes.</param>
    /// <exception cref="IOException">It cannot be started.</exception>
    public static ChildProcess Start(string program, IEnumerable<string> arguments, Action<string> onLine)
    {
        string[] command = [.. ProgramFile.Command(program), .. arguments];
        var start = new ProcessStartInfo(command[0], command[1..])
        {
            RedirectStandardInput = true,
            RedirectStandardOutput = true,
            WorkingDirectory = "/"
        };
        // The runtime's diagnostics socket would give the private key to any process of this user.
        start.Environment["DOTNET_EnableDiagnostics"] = "0";
        try
        {
            return new ChildProcess(Process.Start(start)!, onLine);
        }
        catch (System.ComponentModel.Win32Exception e)
        {
            throw new IOException($"cannot start {start.FileName}: {e.Message}", e);
        }
    }

    /// <summary>Sends a line; does nothing if the process has exited. Thread-safe.</summary>
    public void Send(string line)
    {
        try
        {
            lock (_sending)
            {
                _process.StandardInput.Write(line + "\n");
                _process.StandardInput.Flush();
            }
        }
        catch (Exception e) when (e is IOException or InvalidOperationException)
        {
            // The exit is noticed through Ended.
        }
    }

    public void CloseInput()
    {
        try
        {
            _process.StandardInput.Close();
        }
        catch (IOException)
        {
            // It has exited.
        }
    }

    /// <summary>Sends SIGTERM.</summary>
    public void Terminate() => _ = LibC.Signal(Pid, SigTerm);

    /// <summary>Sends SIGKILL.</summary>
    public void Kill() => _process.Kill();

    public void Dispose() => _process.Dispose();

    private async Task<int> WaitAsync(Task reading)
    {
        await _process.WaitForExitAsync().ConfigureAwait(false);
        await reading.ConfigureAwait(false);
        return _process.ExitCode;
    }

    private async Task ReadAsync(Action<string> onLine)
    {
        var lines = new BoundedLines(_process.StandardOutput.BaseStream, MaxLineBytes);
        try
        {
            while (await lines.ReadAsync().ConfigureAwait(false) is { } line)
            {
                onLine(line);
            }
        }
        catch (IOException)
        {
            // Equivalent to the end of its output.
        }
    }
}
