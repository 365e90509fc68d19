using System.Net;
using System.Net.Sockets;
using System.Runtime.InteropServices;
using BfsCore.Platform;

namespace BfsCore.Net.Datagrams;

/// <summary>
/// The sending half of a <see cref="UdpSocket"/>: one sendmmsg for a batch of datagrams. A run of equal sizes to one
/// receiver, such as the fragments of a message, passes the kernel's network code as one (GSO).
/// </summary>
/// <param name="oneByOne">Without Linux's calls, as on Windows.</param>
internal sealed unsafe class SendBatch(Socket socket, bool oneByOne) : IDisposable
{
    private const int Size = UdpSocket.BatchSize;
    private const int ArenaBytes = 2 << 20;

    /// <summary>The kernel's limit for a run.</summary>
    private const int MaxSegments = 64;

    /// <summary>The kernel does not fragment segments, so each has to fit Ethernet, PPPoE or a tunnel.</summary>
    public const int MaxSegmentBytes = 1_400;

    private const int InvalidArgument = 22;
    private const int InputOutputError = 5;
    private const int MessageTooLong = 90;

    private readonly int _fd = (int)socket.Handle;
    private readonly byte* _arena = (byte*)NativeMemory.Alloc(ArenaBytes);
    private readonly byte* _addresses = (byte*)NativeMemory.AllocZeroed(Size, MsgHdr.NameBytes);
    private readonly int[] _addressLengths = new int[Size];
    private readonly IoVec* _vectors = (IoVec*)NativeMemory.AllocZeroed(Size, (nuint)sizeof(IoVec));
    private readonly MMsgHdr* _runs = (MMsgHdr*)NativeMemory.AllocZeroed(Size, (nuint)sizeof(MMsgHdr));
    private readonly SegmentControl* _controls =
        (SegmentControl*)NativeMemory.AllocZeroed(Size, (nuint)sizeof(SegmentControl));
    private int _arenaUsed;
    private int _queued;

    /// <summary>Datagrams that the kernel did not take.</summary>
    public long Dropped { get; private set; }

    /// <summary>Datagrams given to the kernel.</summary>
    public long Sent { get; private set; }

    /// <inheritdoc cref="IPacketSink.Reserve"/>
    public Span<byte> Reserve(SocketAddress to, int length)
    {
        if (_queued == Size || _arenaUsed + length > ArenaBytes)
        {
            Flush();
        }
        byte* place = _arena + _arenaUsed;
        _arenaUsed += (length + 7) & ~7;
        Queue(to, new IoVec { Base = place, Length = (nuint)length });
        return new Span<byte>(place, length);
    }

    /// <summary>Queues the last queued datagram for another receiver too, without a copy.</summary>
    public void QueueSame(SocketAddress to)
    {
        IoVec last = _vectors[_queued - 1];
        if (_queued == Size)
        {
            // The arena is not reset, so the bytes stay where they are.
            SendQueued();
        }
        Queue(to, last);
    }

    public void Flush()
    {
        SendQueued();
        _arenaUsed = 0;
    }

    public void Dispose()
    {
        NativeMemory.Free(_arena);
        NativeMemory.Free(_addresses);
        NativeMemory.Free(_vectors);
        NativeMemory.Free(_runs);
        NativeMemory.Free(_controls);
    }

    private void Queue(SocketAddress to, IoVec datagram)
    {
        int i = _queued++;
        (_vectors[i], _addressLengths[i]) = (datagram, to.Size);
        to.Buffer.Span[..to.Size].CopyTo(new Span<byte>(_addresses + (i * MsgHdr.NameBytes), MsgHdr.NameBytes));
    }

    private ReadOnlySpan<byte> AddressOf(int i) => new(_addresses + (i * MsgHdr.NameBytes), _addressLengths[i]);

    private void SendQueued()
    {
        if (oneByOne || OperatingSystem.IsWindows())
        {
            SendOneByOne();
        }
        else
        {
            SendRuns();
        }
        Sent += _queued;
        _queued = 0;
    }

    private void SendOneByOne()
    {
        for (int i = 0; i < _queued; i++)
        {
            var to = new SocketAddress(socket.AddressFamily, _addressLengths[i]);
            AddressOf(i).CopyTo(to.Buffer.Span);
            try
            {
                socket.SendTo(new ReadOnlySpan<byte>(_vectors[i].Base, (int)_vectors[i].Length), SocketFlags.None, to);
            }
            catch (SocketException)
            {
                Dropped++;
            }
        }
    }

    [UnsupportedOSPlatform("windows")]
    private void SendRuns()
    {
        int singlyUntil = 0;
        for (int next = 0; next < _queued;)
        {
            int sent = LibC.SendMessages(_fd, _runs, (uint)GatherRuns(next, singlyUntil), MsgHdr.DontWait);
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
                // The first run failed, by a dead peer's ICMP error or full buffers: it counts as lost.
                Dropped += (long)_runs[0].Header.VectorCount;
                sent = 1;
            }
            for (int i = 0; i < sent; i++)
            {
                next += (int)_runs[i].Header.VectorCount;
            }
        }
    }

    /// <returns>The number of runs from this datagram on.</returns>
    private int GatherRuns(int first, int singlyUntil)
    {
        int count = 0;
        for (int at = first; at < _queued; count++)
        {
            int length = at < singlyUntil ? 1 : LengthOfRun(at);
            ref MsgHdr run = ref _runs[count].Header;
            run = new MsgHdr
            {
                Name = _addresses + (at * MsgHdr.NameBytes),
                NameLength = (uint)_addressLengths[at],
                Vectors = _vectors + at,
                VectorCount = (nuint)length,
            };
            if (length > 1)
            {
                _controls[count] = new SegmentControl
                {
                    Length = (nuint)(sizeof(SegmentControl) - (2 * sizeof(int)) + sizeof(ushort)),
                    Level = SegmentControl.UdpLevel,
                    Type = SegmentControl.Gso,
                    Value = (int)_vectors[at].Length,
                };
                run.Control = _controls + count;
                run.ControlLength = (nuint)sizeof(SegmentControl);
            }
            at += length;
        }
        return count;
    }

    /// <summary>All datagrams of a run are as long as the first; only the last may be shorter.</summary>
    private int LengthOfRun(int first)
    {
        nuint each = _vectors[first].Length, total = each, last = each;
        int next = first + 1;
        while (next < _queued && next - first < MaxSegments && last == each && each is > 0 and <= MaxSegmentBytes)
        {
            last = _vectors[next].Length;
            total += last;
            if (last == 0 || last > each || total > UdpSocket.MaxDatagramBytes
                || !AddressOf(first).SequenceEqual(AddressOf(next)))
            {
                break;
            }
            next++;
        }
        return next - first;
    }
}
