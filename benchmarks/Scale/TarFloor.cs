using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using BfsDrive.Chunks.Fragments;
using Microsoft.Win32.SafeHandles;

namespace BfsBench;

/// <summary>
/// The least that a rebuild costs: tar sends the image and the fragments over TCP to another tar, which syncs them. A
/// real rebuild of coded data has to fetch twice as much.
/// </summary>
internal static class TarFloor
{
    private const string Files = $"state.image* {FragmentLayout.DirectoryName}/*";
    private const string Enter = """shopt -s nullglob; cd "$0" """;

    // Records of 1 MiB. Status 1 says that the running replica has saved meanwhile.
    private const string Sender = $"""{Enter} && tar -cS -b 2048 -f - {Files} >&"$1" || [ $? = 1 ]""";
    private const string Receiver = $"""{Enter} && tar -xB -b 2048 -C "$0" -f - <&"$1" && sync {Files}""";

    /// <returns>Seconds.</returns>
    public static double Send(string replicaDirectory)
    {
        using var target = new Scratch("floor");
        using var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start();
        using var sending = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        sending.Connect(listener.LocalEndpoint);
        using Socket receiving = listener.AcceptSocket();
        using SafeFileHandle output = Inheritable(sending), input = Inheritable(receiving);
        using BackgroundProgram receiver = Start(Receiver, target.Path, input);
        using BackgroundProgram sender = Start(Sender, replicaDirectory, output);
        try
        {
            Watchdog.Until("MiB sent", () => sender.HasEnded() || receiver.HasEnded(), Received);
            sending.Shutdown(SocketShutdown.Send);
            return receiver.Wait("MiB sent", Received);
        }
        catch (BenchException)
        {
            // Ends a tar that waits for the other one.
            receiving.Shutdown(SocketShutdown.Both);
            sending.Shutdown(SocketShutdown.Both);
            throw;
        }

        long Received() =>
            Directory.GetFiles(target.Path, "*", SearchOption.AllDirectories).Sum(Posix.AllocatedBytes) >> 20;
    }

    private static SafeFileHandle Inheritable(Socket socket) =>
        new(Posix.Duplicate((int)socket.Handle), ownsHandle: true);

    private static BackgroundProgram Start(string script, string directory, SafeFileHandle socket) =>
        new(new ProcessStartInfo("bash", ["-c", script, directory, $"{socket.DangerousGetHandle()}"]));
}
