using BfsSim.Attacks;

namespace BfsSim.Byzantine;

/// <summary>Runs a <see cref="StallingPrimary"/> in the simulator.</summary>
internal sealed class Staller : ISendStrategy, IListener
{
    private readonly FaultyReplica _self;
    private readonly StallingPrimary _attack;
    private long _timerMicros = long.MaxValue;

    /// <summary>A plan of the seed's choice, after a short measurement.</summary>
    public Staller(FaultyReplica self)
        : this(self, StallPlan.Draw(self.Random), self.Random.Choose(0, 1_000_000))
    {
    }

    public Staller(FaultyReplica self, StallPlan plan, long beginsAfterMicros)
    {
        _self = self;
        _attack = new StallingPrimary(plan, self.Config, () => self.Engine, self.Deliver);
        _attack.Begin(self.NowMicros + beginsAfterMicros);
    }

    public void Hear(int from, byte[] message)
    {
        if (!_self.IsDown && _attack.TryHold(message, _self.NowMicros))
        {
            _self.Count(this);
            _self.Withhold(message);
            SetTimer();
        }
    }

    public void Send(int to, byte[] message, Action<byte[]> send)
    {
        if (!_attack.LeavesOut(to, message, _self.NowMicros))
        {
            send(message);
        }
    }

    private void SetTimer()
    {
        if (_attack.DeadlineMicros >= _timerMicros)
        {
            return;
        }
        _timerMicros = _attack.DeadlineMicros;
        _self.After(_timerMicros - _self.NowMicros, () =>
        {
            _attack.Release(_self.NowMicros);
            if (_self.NowMicros >= _timerMicros)
            {
                _timerMicros = long.MaxValue;
                SetTimer();
            }
        });
    }
}
