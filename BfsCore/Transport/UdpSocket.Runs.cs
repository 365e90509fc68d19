using System.Runtime.InteropServices;
using System.Runtime.Versioning;

namespace BfsCore.Hosting.Net;

// Packets of one size to one receiver, as a large message is made of, go through the system's network code together:
// that costs hardly more than for one (udp(7): UDP_SEGMENT, UDP_GRO).
internal sealed unsafe partial class UdpSocket
{
    private const int UdpLevel = 17;
    private const int SegmentOption = 103;
    private const int GroOption = 104;

    /// <summary>What the system takes at once; more may come from other systems.</summary>
    private const int MostSent = 64;
    private const int MostReceived = 128;

    /// <summary>The kernel does not fragment segments, so each has to fit the path.</summary>
    private const int MostSegmentBytes = PathMtu.MaxBytes;

    private const int InvalidArgument = 22;
    private const int InputOutputError = 5;
    private const int MessageTooLong = 90;

    private readonly Place[] _received = new Place[BatchSize * MostReceived];
    private readonly Control* _controls = (Control*)NativeMemory.AllocZeroed(2 * BatchSize, (nuint)sizeof(Control));
    private readonly MMsgHdr* _runs = (MMsgHdr*)NativeMemory.AllocZeroed(BatchSize, (nuint)sizeof(MMsgHdr));
    private bool _receivesRuns;

    /// <summary>Where a datagram lies that was received.</summary>
    private readonly record struct Place(int Slot, int Offset, int Length);

    /// <summary>A control message (cmsg(3)) with one number, and what aligns the next one.</summary>
    [StructLayout(LayoutKind.Sequential)]
    private struct Control
    {
        public nuint Length;
        public int Level;
        public int Type;
        public int Value;
        public int Padding;
    }

    [UnsupportedOSPlatform("windows")]
    private void AskForRuns()
    {
        int wanted = 1;
        _receivesRuns = LibC.SetSocketOption(_fd, UdpLevel, GroOption, &wanted, sizeof(int)) == 0;
    }

    /// <summary>Receives up to a batch of runs; returns how many datagrams there are.</summary>
    [UnsupportedOSPlatform("windows")]
    private int ReceiveRuns()
    {
        for (int i = 0; i < BatchSize; i++)
        {
            _receive[i].Header.NameLength = AddressBytes;
            _receive[i].Header.Control = _receivesRuns ? _controls + i : null;
            _receive[i].Header.ControlLength = _receivesRuns ? (nuint)sizeof(Control) : 0;
        }
        int runs = Math.Max(0, LibC.ReceiveMessages(_fd, _receive, BatchSize, MsgDontWait, null));
        int count = 0;
        for (int i = 0; i < runs; i++)
        {
            int length = (int)_receive[i].Length;
            int each = _receive[i].Header.ControlLength > 0 && _controls[i].Type == GroOption
                ? Math.Max(1, _controls[i].Value) : length;
            int offset = 0;
            do
            {
                _received[count++] = new Place(i, offset, Math.Min(each, length - offset));
                offset += each;
            }
            while (offset < length && count < _received.Length - (runs - i));
        }
        MayHaveMore = runs == BatchSize;
        return count;
    }

    /// <summary>Sends the queued datagrams, runs of equal ones together.</summary>
    [UnsupportedOSPlatform("windows")]
    private void SendRuns()
    {
        int singlyUntil = 0;
        for (int next = 0; next < _queued;)
        {
            int sent = LibC.SendMessages(_fd, _runs, (uint)GatherRuns(next, singlyUntil), MsgDontWait);
            if (sent <= 0 && _runs[0].Header.VectorCount > 1
                && Marshal.GetLastPInvokeError() is InvalidArgument or InputOutputError or MessageTooLong)
            {
                // This route has no segmentation offload, or a smaller MTU (EMSGSIZE since Linux 6.14, EINVAL before).
                // Single datagrams are fragmented. Other routes are not affected.
                singlyUntil = next + (int)_runs[0].Header.VectorCount;
                continue;
            }
            if (sent <= 0)
            {
                // The first one failed: a dead peer's ICMP error, or full buffers. It is lost, like any datagram may
                // be.
                Dropped += (long)_runs[0].Header.VectorCount;
                sent = 1;
            }
            for (int i = 0; i < sent; i++)
            {
                next += (int)_runs[i].Header.VectorCount;
            }
        }
    }

    /// <returns>How many runs there are, from a datagram on.</returns>
    private int GatherRuns(int first, int singlyUntil)
    {
        int count = 0;
        for (int at = first; at < _queued; count++)
        {
            int length = at < singlyUntil ? 1 : LengthOfRun(at);
            ref MsgHdr run = ref _runs[count].Header;
            run = _send[at].Header;
            run.VectorCount = (nuint)length;
            if (length > 1)
            {
                Control* control = _controls + BatchSize + count;
                *control = new Control
                {
                    Length = (nuint)(sizeof(Control) - (2 * sizeof(int)) + sizeof(ushort)),
                    Level = UdpLevel,
                    Type = SegmentOption,
                    Value = (int)_vectors[BatchSize + at].Length,
                };
                run.Control = control;
                run.ControlLength = (nuint)sizeof(Control);
            }
            at += length;
        }
        return count;
    }

    /// <summary>All datagrams of a run are as long as the first; only the last may be shorter.</summary>
    private int LengthOfRun(int first)
    {
        nuint each = _vectors[BatchSize + first].Length, total = each, last = each;
        int next = first + 1;
        while (next < _queued && next - first < MostSent && last == each && each is > 0 and <= MostSegmentBytes)
        {
            last = _vectors[BatchSize + next].Length;
            total += last;
            if (last == 0 || last > each || total > MaxDatagramBytes || !GoToSame(first, next))
            {
                break;
            }
            next++;
        }
        return next - first;
    }

    private bool GoToSame(int a, int b) =>
        new ReadOnlySpan<byte>(_send[a].Header.Name, (int)_send[a].Header.NameLength).SequenceEqual(
            new ReadOnlySpan<byte>(_send[b].Header.Name, (int)_send[b].Header.NameLength));
}
