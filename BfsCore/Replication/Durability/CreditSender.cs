using BfsCore.Messages;

namespace BfsCore.Replication;

/// <summary>Tells the others how many more bytes of paced requests this one can take, while they flow.</summary>
internal sealed class CreditSender(ReplicaCore core, StateMachine machine, PacedTraffic traffic, Credits credits,
    Writeback writeback)
{
    /// <summary>Ordered and not executed here. With the overdraft, less than what a client queues for a peer.</summary>
    private const int UnexecutedUnits = 8;

    private const long RepeatMicros = 100_000;

    // The last CREDIT; what was executed is in the terms of the running total.
    private long _serial;
    private (long Executed, long Bytes) _sent;
    private long _repeatMicros;

    public long DeadlineMicros => IsDue ? _repeatMicros : long.MaxValue;

    private long Unit => core.Host.CreditUnitBytes;

    /// <summary>A replica that fetches its state knows neither the version nor the load, but hears others.</summary>
    private bool IsDue => machine.IsWhole
        ? core.NowMicros < credits.ExecutedMicros + Credits.ExpiryMicros && credits.AreInForce
        : machine.IsBeingReplaced && core.NowMicros < credits.HeardUntilMicros;

    /// <summary>Call when batches have executed, or the disk has made progress.</summary>
    public void Tick()
    {
        writeback.Poll();
        if (!IsDue)
        {
            return;
        }
        writeback.BeginIfDue();
        long executed = traffic.Through(machine.LastExecuted), least = -Credits.OverdraftUnits * Unit;
        long bytes = !machine.IsWhole ? least
            : Math.Clamp(Math.Min(writeback.RoomBytes, core.Host.UnsavedRoomBytes()), least, UnexecutedUnits * Unit);
        if (Math.Abs(executed - _sent.Executed) + Math.Abs(bytes - _sent.Bytes) < Unit / 2
            && core.NowMicros < _repeatMicros)
        {
            return;
        }
        (_sent, _repeatMicros) = ((executed, bytes), core.NowMicros + RepeatMicros);
        credits.Set(core.Id, machine.LastExecuted, ++_serial, bytes);
        int size = Credit.Write(core.Outbox.Buffer, core.Format, machine.LastExecuted, _serial, (int)bytes, core.Id);
        core.Outbox.Multicast(core.Outbox.Buffer.AsSpan(0, size), Credit.HeaderBytes);
    }
}
