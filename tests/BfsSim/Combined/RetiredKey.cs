using BfsCore;
using BfsCore.Messages;
using BfsSim.Network;

namespace BfsSim.Combined;

/// <summary>
/// Whoever has the key of a machine that is being replaced sends recovery requests with the highest counter. If one is
/// executed after the replacement, the successor can never recover.
/// </summary>
internal static class RetiredKey
{
    private const int Requests = 8;

    public static void Abuse(World world, int replica, SimRandom random)
    {
        byte[] operation = new byte[RecoveryRequest.SizeBytes];
        RecoveryRequest.Write(operation, default);
        byte[] request = RequestOf(world, replica, ulong.MaxValue, operation);

        // From about when the change is ordered.
        long delay = random.Below(4L * (world.Options.ShortestDelayMicros + world.Options.DelaySpreadMicros));
        for (int i = 0; i < Requests; i++, delay *= 2)
        {
            world.Events.After(delay, () => world.Network.CarryToReplicas(replica, request));
        }
    }

    /// <summary>A request with the signature of a replica's present machine.</summary>
    public static byte[] RequestOf(World world, int replica, ulong counter, ReadOnlySpan<byte> operation)
    {
        SimKeyExchange keys = world.NewKeys();
        MemberChange? installed = world.Admin.Confirmed.LastOrDefault(c => c.IsOfReplica && c.Principal == replica);
        if (installed is not null)
        {
            keys.Replace(replica, installed.PublicKey);
        }
        MessageFormat format = world.Config.Format;
        byte[] request = new byte[Request.SizeFor(operation.Length, format) + Request.SignatureBytes];
        Request.MarkSigned(request, Request.Write(request, format, new ClientId(replica), 0, readOnly: false,
            (ulong)(installed?.Number ?? 0), counter, Request.AllReplicas, RequestFlags.None, operation));
        keys.Sign(replica, request.AsSpan(0, Request.HeaderBytes), request.AsSpan(^Request.SignatureBytes));
        return request;
    }
}
