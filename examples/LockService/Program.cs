// Locks. The replicas are "dotnet run 0" to "dotnet run 3"; "dotnet run NAME COMMAND ..." runs a command while no other
// one runs under that name. A holder that dies or is suspended loses the lock after ten seconds. $TURN is a fencing
// token: the command should attach it to its writes elsewhere, so that those of a former holder can be rejected.
using System.Buffers.Binary;
using System.Diagnostics;
using System.Runtime.InteropServices;
using System.Text;
using BfsCore;
using BfsCore.Collections;
using BfsCore.Hosting;

LocalCluster.Ensure("cluster");
if (args is [var id])
{
    await ReplicaHost.RunAsync("cluster", int.Parse(id), new LockService());
    return 0;
}
await using var client = await ServiceClient.ConnectAsync("cluster");
long turn = 0;
while ((turn = await InvokeAsync(LockService.Take)) == 0)
{
    await Task.Delay(100);
}
var start = new ProcessStartInfo(args[1], args[2..]) { Environment = { ["TURN"] = turn.ToString() } };
using Process process = Process.Start(start)!;
while (!process.WaitForExit(LockService.Seconds * 1000 / 3))
{
    if (await InvokeAsync(LockService.Keep) != turn)
    {
        process.Kill(); // The lock is lost: this process was asleep for too long.
    }
}
await InvokeAsync(LockService.Release);
return process.ExitCode;

async Task<long> InvokeAsync(byte command)
{
    byte[] operation = [command, .. BitConverter.GetBytes(turn), .. Encoding.UTF8.GetBytes(args[0])];
    return BinaryPrimitives.ReadInt64LittleEndian(await client.InvokeAsync(operation));
}

// Operations are a command, the number of the turn that it is about, and the lock's name. The result is the turn that
// the client has, or had until now; 0 if it has none.
sealed class LockService : ReplicatedService
{
    public const byte Take = 1, Keep = 2, Release = 3;
    public const int Seconds = 10;

    private StateDictionary _locks = null!;

    protected override void Opened() => _locks = new StateCollections(State).Dictionary("locks");

    protected override int Execute(in OperationContext context, ReadOnlySpan<byte> operation, Span<byte> result)
    {
        long turn = operation.Length > sizeof(long) ? Turn(context, operation) : 0;
        BinaryPrimitives.WriteInt64LittleEndian(result, turn);
        return sizeof(long);
    }

    private long Turn(in OperationContext context, ReadOnlySpan<byte> operation)
    {
        long turn = BinaryPrimitives.ReadInt64LittleEndian(operation[1..]);
        ReadOnlySpan<byte> name = operation[(1 + sizeof(long))..];
        Hold hold = _locks.TryGet(name, out ReadOnlySpan<byte> known) ? MemoryMarshal.Read<Hold>(known) : default;
        bool isFree = hold.UntilNanos <= context.TimeNanos;
        bool isOwn = !isFree && hold.Turn == turn && hold.Client == context.Client.Value;
        long until = context.TimeNanos + (Seconds * 1_000_000_000L);
        Hold? next = operation[0] switch
        {
            Take when isFree => new Hold(context.Client.Value, until, hold.Turn + 1),
            Keep when isOwn => hold with { UntilNanos = until },
            Release when isOwn => hold with { UntilNanos = 0 },
            _ => null,
        };
        return next is { } changed && _locks.TrySet(name, MemoryMarshal.AsBytes([changed])) ? changed.Turn : 0;
    }

    // Who has a lock, until when, and how often it was taken.
    private record struct Hold(long Client, long UntilNanos, long Turn);
}
