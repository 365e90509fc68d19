using System.Text;
using BfsSim.Attacks;

namespace BfsSim.Byzantine;

/// <summary>A client that does without its engine, for one of the attacks that the benchmark measures too.</summary>
internal sealed class AttackingClient : ISendStrategy, IListener
{
    /// <summary>The number of correct clients' keys that it reads: all of them in the profiles that use it.</summary>
    public const int Keys = 2;

    private readonly ClientAttack _attack;

    public AttackingClient(FaultyClient self, Func<AttackSite, ClientAttack> attack, long beginsMicros = 0)
    {
        byte[] write = [(byte)'p', 4, .. Encoding.ASCII.GetBytes("bad0!")];
        byte[][] reads = [.. Enumerable.Range(0, Keys)
            .Select(i => Encoding.ASCII.GetBytes($"key{i}"))
            .Select(key => (byte[])[(byte)'g', (byte)key.Length, .. key])];
        _attack = attack(self.SiteFor(new AttackOperations(write, reads)));
        self.After(1, _attack.Begin);
        self.EveryMilli(this, _attack.Act, beginsMicros);
    }

    public void Hear(int from, byte[] message) => _attack.Hear(message);

    public void Send(int to, byte[] message, Action<byte[]> send)
    {
        // The client engine's session has been superseded.
    }
}
