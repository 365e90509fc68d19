using BfsCore.Messages;

namespace BfsSim.Byzantine;

/// <summary>Takes leases and never acknowledges invalidations, which delays writers.</summary>
internal sealed class LeaseHoarder(FaultyClient self) : ISendStrategy
{
    public void Send(int to, byte[] message, Action<byte[]> send)
    {
        if (Lease.TryParse(message, out Lease lease) && lease.Told > 0)
        {
            self.Count(this);
            return;
        }
        send(message);
    }
}

/// <summary>Grants leases and omits their invalidations, or sends false ones.</summary>
internal sealed class PromiseBreaker(FaultyReplica self) : ISendStrategy
{
    public void Send(int to, byte[] message, Action<byte[]> send)
    {
        if (Grant.TryParse(message, self.N, out Grant grant))
        {
            bool all = self.Random.PerMille(50);
            var changed = new byte[Grant.SizeFor(0)];
            Grant.Write(changed, all, renews: true, grant.AskedMicros, grant.Life, grant.Number, grant.Client,
                grant.Replica, parts: 0);
            self.Count(this);
            message = self.Seal(changed);
        }
        send(message);
    }
}
