using System.Runtime.InteropServices;
using System.Text;
using BfsCore.Host;
using BfsCore.Hosting;
using BfsCore.Platform;

namespace BfsCore.Supervisor;

/// <summary>
/// Non-blocking standard input and output. Lines that a hung monitor does not read are dropped, and the replica
/// continues if the monitor exits.
/// </summary>
[System.Runtime.Versioning.SupportedOSPlatform("linux")]
internal sealed unsafe class PipeChannel : IControlChannel
{
    private const int Input = 0;
    private const int Output = 1;
    private const int MaxLineBytes = 1 << 20;

    private readonly List<byte> _line = [];
    private EventLoop? _loop;
    private Action<ControlLine>? _onLine;

    public PipeChannel()
    {
        _ = LibC.Control(Input, LibC.SetStatusFlags, LibC.Control(Input, LibC.GetStatusFlags, 0) | LibC.NonBlocking);
        _ = LibC.Control(Output, LibC.SetStatusFlags, LibC.Control(Output, LibC.GetStatusFlags, 0) | LibC.NonBlocking);
    }

    public void Attach(EventLoop loop, Action<ControlLine> onLine)
    {
        (_loop, _onLine) = (loop, onLine);
        loop.AddReader(Input, OnReadable);
    }

    public void Send(ControlLine line)
    {
        ReadOnlySpan<byte> bytes = Encoding.UTF8.GetBytes(RecoveryJson.Write(line) + "\n");
        while (bytes.Length > 0)
        {
            nint written;
            fixed (byte* start = bytes)
            {
                written = LibC.Write(Output, start, bytes.Length);
            }
            if (written <= 0)
            {
                return;
            }
            bytes = bytes[(int)written..];
        }
    }

    private void OnReadable()
    {
        byte* buffer = stackalloc byte[4096];
        nint length = LibC.Read(Input, buffer, 4096);
        if (length == 0)
        {
            // The monitor has exited. Readers must not be removed from within a reader.
            _loop!.Defer(() => _loop.RemoveReader(Input));
        }
        for (int i = 0; i < length; i++)
        {
            if (buffer[i] != '\n')
            {
                if (_line.Count < MaxLineBytes)
                {
                    _line.Add(buffer[i]);
                }
                continue;
            }
            ControlLine? line =
                RecoveryJson.TryParse<ControlLine>(Encoding.UTF8.GetString(CollectionsMarshal.AsSpan(_line)));
            _line.Clear();
            if (line is not null)
            {
                _onLine!(line);
            }
        }
    }
}
