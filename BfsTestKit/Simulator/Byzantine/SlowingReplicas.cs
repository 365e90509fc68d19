using BfsCore;
using BfsCore.Messages;
using BfsSim.Attacks;

namespace BfsSim.Byzantine;

/// <summary>Floods its peers with retransmission requests, in addition to its engine's messages.</summary>
internal sealed class Greedy : ISendStrategy
{
    public Greedy(FaultyReplica self)
    {
        var attack = new GreedyReplica(() => self.Engine, () => self.Pages, self.Config, self.Send,
            () => self.Engine.Keys.Refresh());
        self.EveryMilli(this, attack.Act);
    }
}

/// <summary>
/// A primary that starts at full speed and then delays each proposal by less than the timeout (pitfall 9).
/// </summary>
internal sealed class SlowPrimary(FaultyReplica self) : ISendStrategy
{
    private const long BeginsMicros = 3_000_000;

    private readonly long _heldMicros = self.Random.Between(15_000, 40_000);
    private bool _holds;
    private bool _waits;

    public void Send(int to, byte[] message, Action<byte[]> send)
    {
        if (!_waits)
        {
            _waits = true;
            self.After(BeginsMicros, () => _holds = true);
        }
        if (_holds && FaultyReplica.TagOf(message) == MessageTag.PrePrepare)
        {
            self.Count(this);
            self.After(_heldMicros, () => send(message));
        }
        else
        {
            send(message);
        }
    }
}

/// <summary>
/// Answers QUERY-STABLE with an unreachable checkpoint, or claims to have lost its votes too (§4.3.2). Otherwise it
/// behaves correctly.
/// </summary>
internal sealed class FarSeer(FaultyReplica self) : ISendStrategy
{
    private readonly long _far =
        self.Random.Choose(1L << 40, 100_000L) / self.Config.CheckpointPeriod * self.Config.CheckpointPeriod;
    private readonly bool _claimsPrepared = self.Random.PerMille(500);
    private readonly bool _claimsSilence = self.Random.PerMille(300);

    public void Send(int to, byte[] message, Action<byte[]> send)
    {
        if (ReplyStable.TryParse(message, self.N, out ReplyStable reply))
        {
            self.Count(this);
            byte[] lie = new byte[ReplyStable.SizeBytes];
            ReplyStable.Write(lie, reply.Nonce, new SeqNum(_far), new SeqNum(_claimsPrepared ? _far : 0), reply.View,
                reply.Replica, _claimsSilence);
            self.Engine.Keys.AuthenticateTo(new ReplicaId(to), lie.AsSpan(0, ReplyStable.HeaderBytes),
                lie.AsSpan(ReplyStable.HeaderBytes));
            message = lie;
        }
        send(message);
    }
}

/// <summary>
/// Its clock jumps to and fro, as far as backups take for possible: as primary it would make agreed time pass at once,
/// or stand still first (§5.4).
/// </summary>
internal sealed class ClockJumper : ISendStrategy
{
    public ClockJumper(FaultyReplica self) => self.Repeatedly(2_000_000, () =>
    {
        self.Count(this);
        long most = (self.Config.MaxClockSkewMillis - 100) * 1_000_000L;
        self.SetClockAhead(self.Random.Choose(0, most, -most, most / 2));
    });
}
