using System.Runtime.InteropServices;
using BfsClient.Mount.Fuse;
using BfsDrive.Protocol;
using static BfsSim.Mounts.Kernel.FuseMessage;

namespace BfsSim.Mounts.Kernel;

internal readonly record struct FuseReply(Errno Error, byte[] Body)
{
    public bool Failed => Error != Errno.Ok;

    public T As<T>(int offset = 0)
        where T : unmanaged => MemoryMarshal.Read<T>(Body.AsSpan(offset));
}

/// <summary>The queues of /dev/fuse (fs/fuse/dev.c): requests, interrupts, and the threads that wait.</summary>
internal sealed class FuseConnection(Scheduler scheduler)
{
    private readonly Queue<Request> _pending = new();
    private readonly Queue<Request> _interrupts = new();
    private readonly Dictionary<ulong, Request> _processing = [];
    private ulong _unique;

    /// <summary>Called when the relay has something to read.</summary>
    public Action Readable { get; set; } = () => { };

    public Action<string>? Trace { get; set; }

    public Tally Tally { get; } = new();

    /// <summary>The requests that the relay has read and not answered.</summary>
    public IEnumerable<string> Unanswered => _processing.Values.Select(r => r.ToString());

    /// <summary>Sends a request and waits. The thread acts on the reply only when it has been scheduled.</summary>
    public async Task<FuseReply> CallAsync(KernelThread thread, FuseOpcode opcode, ulong node, byte[] body)
    {
        await scheduler.PreemptAsync();
        TaskCompletionSource<FuseReply> answered = new();
        Request request = Enqueue(opcode, node, body, thread.Pid, r => scheduler.Wake(() => answered.SetResult(r)));
        request.IsInterrupted = thread.HasSignal;
        thread.Signalled = () => Interrupt(request);
        FuseReply reply = await answered.Task;
        thread.Signalled = null;
        return reply;
    }

    /// <param name="ended">Runs inside the relay's write of the reply; null if the request has no reply.</param>
    public void Post(FuseOpcode opcode, ulong node, byte[] body, uint pid = 0, Action<FuseReply>? ended = null) =>
        Enqueue(opcode, node, body, pid, ended);

    /// <summary>The relay's read; null if there is nothing. Interrupts come first.</summary>
    public byte[]? Read()
    {
        while (_interrupts.TryDequeue(out Request? interrupted))
        {
            if (_processing.ContainsKey(interrupted.Unique))
            {
                Tally.Add($"FUSE {FuseOpcode.Interrupt}");
                Trace?.Invoke($"interrupts {interrupted}");
                return Message(FuseOpcode.Interrupt, 0, interrupted.Unique | 1, Bytes(interrupted.Unique));
            }
        }
        if (!_pending.TryDequeue(out Request? request))
        {
            return null;
        }
        if (request.Ended is not null)
        {
            _processing.Add(request.Unique, request);
        }
        if (request.IsInterrupted)
        {
            _interrupts.Enqueue(request);
        }
        Tally.Add($"FUSE {request.Opcode}");
        Trace?.Invoke($"asks {request}");
        return Message(request.Opcode, request.Node, request.Unique, request.Body, request.Pid);
    }

    /// <summary>The relay's write of a reply.</summary>
    public void Answer(ReadOnlySpan<byte> message)
    {
        FuseOutHeader header = MemoryMarshal.Read<FuseOutHeader>(message);
        SimulationException.Require(header.Length == message.Length && header.Error is <= 0 and > -512,
            $"the reply to request {header.Unique} is malformed");
        SimulationException.Require(_processing.Remove(header.Unique, out Request? request),
            $"request {header.Unique} was answered twice");
        FuseReply reply = new((Errno)(-header.Error), message[Unsafe.SizeOf<FuseOutHeader>()..].ToArray());
        Trace?.Invoke($"gets {request}: {Describe(request.Opcode, reply)}");
        request.Ended!(reply);
    }

    private static string Describe(FuseOpcode opcode, FuseReply reply) => opcode switch
    {
        _ when reply.Failed => reply.Error.ToString(),
        FuseOpcode.Lookup or FuseOpcode.Create => $"{reply.As<FuseEntryOut>().NodeId:x} "
            + Describe(reply.As<FuseEntryOut>().Attr),
        FuseOpcode.GetAttr or FuseOpcode.SetAttr => Describe(reply.As<FuseAttrOut>().Attr),
        FuseOpcode.Open => $"flags {reply.As<FuseOpenOut>().OpenFlags}",
        _ => $"{reply.Body.Length} bytes",
    };

    private static string Describe(in FuseAttr attributes) =>
        $"size {attributes.Size}, mtime {attributes.Mtime % 1000}.{attributes.MtimeNanos:d9}, {attributes.Nlink} links";

    private Request Enqueue(FuseOpcode opcode, ulong node, byte[] body, uint pid, Action<FuseReply>? ended)
    {
        Request request = new(_unique += 2, opcode, node, body, pid, ended);
        _pending.Enqueue(request);
        Readable();
        return request;
    }

    private void Interrupt(Request request)
    {
        if (!request.IsInterrupted && _processing.ContainsKey(request.Unique))
        {
            _interrupts.Enqueue(request);
            Readable();
        }
        request.IsInterrupted = true;
    }

    private sealed record Request(ulong Unique, FuseOpcode Opcode, ulong Node, byte[] Body, uint Pid,
        Action<FuseReply>? Ended)
    {
        public bool IsInterrupted { get; set; }

        public override string ToString() => $"#{Unique} {Opcode} of {Node:x} for process {Pid}";
    }
}
