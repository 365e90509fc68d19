using BfsCore.Hosting.Net;
using BfsCore.Net.Calls;
using Microsoft.Extensions.Logging;

namespace BfsCore.Host;

/// <summary>What tests can make a replica do, if its environment allows it.</summary>
internal sealed class TestHooks(ILogger logger)
{
    /// <summary>"1" lets any machine with cluster.json cut links and make the replica lie.</summary>
    public const string FaultsVariable = "BFS_TEST_FAULTS";

    /// <summary>The protocol version that the replica announces, to pose as a later build.</summary>
    public const string VersionVariable = "BFS_TEST_VERSION";

    public bool AllowsFaults { get; } = Environment.GetEnvironmentVariable(FaultsVariable) == "1";

    /// <summary>The protocol version that the replica announces.</summary>
    public int Speaks { get; } = int.TryParse(Environment.GetEnvironmentVariable(VersionVariable), out int version)
        ? version : ProtocolVersion.Latest;

    public LinkCut Cut { get; private set; }

    public void AddTo(CallServer calls, UdpTransport transport)
    {
        if (AllowsFaults)
        {
            calls.On(Questions.Cut, (cut, _) => CutLinks(transport, cut));
        }
    }

    private bool CutLinks(UdpTransport transport, LinkCut cut)
    {
        // A retransmitted command changes nothing.
        if (Cut != cut)
        {
            Cut = cut;
            transport.CutLinks(cut.From, cut.To);
            logger.LogWarning("a test cuts the links from {From:x} and to {To:x} (one bit for each replica)", cut.From,
                cut.To);
        }
        return true;
    }
}
