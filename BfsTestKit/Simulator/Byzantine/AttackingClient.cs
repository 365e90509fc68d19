using System.Text;
using BfsSim.Attacks;

namespace BfsSim.Byzantine;

/// <summary>A client that does without its engine, for one of the attacks that the benchmark measures too.</summary>
internal sealed class AttackingClient : ISendStrategy, IListener
{
    private const int MillisecondMicros = 1_000;

    /// <summary>Of those that correct clients write, so many it reads: all, where it matters.</summary>
    public const int Keys = 2;

    private readonly FaultyClient _self;
    private readonly ClientAttack _attack;
    private long _milli;

    public AttackingClient(FaultyClient self, Func<AttackSite, ClientAttack> attack)
    {
        byte[] write = [(byte)'p', 4, .. Encoding.ASCII.GetBytes("bad0!")];
        byte[][] reads = [.. Enumerable.Range(0, Keys)
            .Select(i => Encoding.ASCII.GetBytes($"key{i}"))
            .Select(key => (byte[])[(byte)'g', (byte)key.Length, .. key])];
        (_self, _attack) = (self, attack(self.SiteFor(new AttackOperations(write, reads))));
        self.After(1, _attack.Begin);
        self.After(MillisecondMicros, Act);
    }

    private void Act()
    {
        _self.Count(this);
        _attack.Act(++_milli);
        _self.After(MillisecondMicros, Act);
    }

    public void Hear(int from, byte[] message) => _attack.Hear(message);

    public void Send(int to, byte[] message, Action<byte[]> send)
    {
        // The engine in it has another session, which nobody knows any more.
    }
}
