using BfsCore.Engine.Core;
using BfsCore.Engine.Flow;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Messages;

namespace BfsCore.Engine.Syncing;

/// <summary>Sends CREDIT while paced requests flow: how many more bytes of them this replica can take.</summary>
internal sealed class CreditSender(ReplicaCore core, StateMachine machine, PacedTraffic traffic, Credits credits,
    Writeback writeback)
{
    /// <summary>
    /// The most credit, which bounds what is ordered but not yet executed here. Together with the overdraft, it is less
    /// than a client's send queue for one peer.
    /// </summary>
    private const int UnexecutedUnits = 8;

    private const long RepeatMicros = 100_000;

    // The last CREDIT sent. Executed is a position in the running total of paced bytes.
    private long _serial;
    private (long Executed, long Bytes) _sent;
    private long _repeatMicros;

    public long DeadlineMicros => IsDue ? _repeatMicros : long.MaxValue;

    private long Unit => core.Host.CreditUnitBytes;

    /// <summary>
    /// A replica that is fetching its state knows neither the version nor the load, so it sends CREDIT while it hears
    /// that others do.
    /// </summary>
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
