using System.Runtime.InteropServices;

namespace BfsClient.Mount.Fuse;

/// <summary>
/// The buffer of one request in a <see cref="RingQueue"/>, and then of its reply: 4 KiB that begin with a struct
/// fuse_uring_req_header, followed by space for the largest payload.
/// </summary>
[SupportedOSPlatform("linux")]
internal sealed unsafe class RingEntry(RingQueue queue, int number) : IDisposable
{
    private const uint Register = 1, CommitAndFetch = 2;

    private const int ArgumentsAt = 128, UniqueAt = 264, PayloadLengthAt = 272, HeadersBytes = 288;
    private const int PayloadAt = FuseConstants.HeadroomBytes;
    private const int MaxPayloadBytes = FuseConstants.MaxTransferBytes;

    private readonly MappedMemory _memory = MappedMemory.Sparse(PayloadAt + MaxPayloadBytes);

    public RingQueue Queue => queue;

    /// <summary>It has a request, whose reply the kernel has not taken yet.</summary>
    public bool IsHeld { get; set; }

    /// <summary>The kernel's number for the request.</summary>
    public ulong Unique => *(ulong*)(_memory.Start + UniqueAt);

    /// <summary>Of the request, or of the reply once that is there.</summary>
    public ref int PayloadBytes => ref *(int*)(_memory.Start + PayloadLengthAt);

    /// <summary>The request in one piece, as the device gives it. Valid until the reply is put here.</summary>
    public ReadOnlySpan<byte> Request()
    {
        byte* start = _memory.Start;
        int length = (int)((FuseInHeader*)start)->Length;
        int arguments = length - sizeof(FuseInHeader) - PayloadBytes;
        var message = new Span<byte>(start + PayloadAt - arguments - sizeof(FuseInHeader), length);
        MemoryMarshal.Write(message, in *(FuseInHeader*)start);
        new Span<byte>(start + ArgumentsAt, arguments).CopyTo(message[sizeof(FuseInHeader)..]);
        return message;
    }

    /// <param name="message">As the device would take it.</param>
    public void PutReply(ReadOnlySpan<byte> message)
    {
        *(FuseOutHeader*)_memory.Start = MemoryMarshal.Read<FuseOutHeader>(message);
        message[sizeof(FuseOutHeader)..].CopyTo(new Span<byte>(_memory.Start + PayloadAt, MaxPayloadBytes));
        PayloadBytes = message.Length - sizeof(FuseOutHeader);
    }

    /// <summary>The submission that registers the entry and fetches its first request.</summary>
    public IoRing.Submission Registration(int device)
    {
        var parts = (Native.IoVector*)(_memory.Start + HeadersBytes);
        parts[0] = new Native.IoVector { Base = _memory.Start, Length = HeadersBytes };
        parts[1] = new Native.IoVector { Base = _memory.Start + PayloadAt, Length = MaxPayloadBytes };
        return Command(device, Register) with { Address = parts, Length = 2 };
    }

    /// <summary>The submission that commits the reply and fetches the next request.</summary>
    public IoRing.Submission Commit(int device) => Command(device, CommitAndFetch) with { Unique = Unique };

    /// <summary>Frees the memory that payloads have touched; not while the entry is held.</summary>
    public void Trim() => _memory.Discard();

    public void Dispose() => _memory.Dispose();

    private IoRing.Submission Command(int device, uint command) => new()
    {
        Operation = IoRing.Submission.DeviceCommand,
        Descriptor = device,
        Command = command,
        Tag = number,
        Queue = (ushort)queue.Processor,
    };
}
