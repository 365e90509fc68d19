using BfsCore.Model;

namespace BfsSim.Attacks;

/// <summary>
/// Tries to make backups blame a correct primary (pitfall 1). It earns the longest delay with large requests that only
/// the primary gets. Meanwhile it has the backups time a signed request: one that the primary delays, one that the
/// primary lacks, or one whose slot it keeps filling with later requests there.
/// </summary>
internal sealed class Provoker(AttackSite site) : ClientAttack(site)
{
    private const int LargeEveryMillis = 10, SignedEveryMillis = 500;

    private readonly byte[] _large = site.Operations.WriteOf(site.Config.InlineThresholdBytes + 1);
    private readonly byte[] _paced = site.Operations.WriteOf(FlowLimits.PacedBytes);
    private ulong _timestamp;

    private enum Trick
    {
        Hidden,
        Replaced,
        Delayed,
    }

    public override void Act(long milli)
    {
        var trick = (Trick)(milli / SignedEveryMillis % 3);
        if (milli % LargeEveryMillis == 0)
        {
            int slot = (int)(milli / LargeEveryMillis % Config.SlotsPerClient);
            if (slot != 0)
            {
                Send(Primary, Session.Request(slot, ++_timestamp, _large));
            }
            if (trick == Trick.Replaced)
            {
                Send(Primary, Session.Request(0, ++_timestamp, _large));
            }
        }
        if (milli % SignedEveryMillis == 1)
        {
            byte[] signed = Session.SignedRequest(0, ++_timestamp, trick == Trick.Hidden ? _paced : _large);
            for (int to = 0; to < Config.N; to++)
            {
                if (to != Primary || trick == Trick.Delayed)
                {
                    Send(to, signed);
                }
            }
        }
    }
}
