using System.Reflection;
using BfsCore;

namespace BfsTests.Library;

/// <summary>Editors offer only the types that users need; the others remain public for compatibility.</summary>
public sealed class PublicTypeTests
{
    /// <summary>The types of the library guide and of a custom host, and those in their signatures.</summary>
    private const string Offered = """
        BfsAssertException BftClient ClientId ClientInfo ClientLease ClusterConfig ClusterDirectory ClusterFile
        ClusterFileException ClusterFounder ClusterMode ClusterPlan DamagedStateException Digest DropReason Durability
        Encryption EventLoop ExecutionContext FaultModel FileSigner FileStableStore IClientHandler IEntropy
        IKeyExchange ILoopClient IMessageHandler INetwork IReplicaObserver IServerEngine IService ISigner IStableStore
        IVoteLog Instant KeyExchange KeyHolderException Limits LinkReport LocalCluster LogRecordHandler MacKey
        MemberChange MembershipException MessageFormat NewKey OperationContext PagedState ProtocolVersion RecoveryPhase
        RecoveryReport Replica ReplicaCounters ReplicaHost ReplicaId ReplicaInfo ReplicaProgram ReplicaStartException
        ReplicatedService RequestKind ResultPages SeqNum ServiceClient ServiceDefinition ServiceUsage SourceAddress
        StateCollections StateDictionary StateFileException StateLog StateRegion StateTransferReport SystemEntropy
        TouchedParts TransportException UdpTransport UnknownVersionException View ViewChangeReason ViewChangeSummary
        VoteLogFile
        """;

    [Fact]
    public void Every_other_public_type_is_hidden_from_editors() => Assert.Equal(
        Offered.Split([' ', '\n']).Order(StringComparer.Ordinal),
        typeof(IService).Assembly.GetExportedTypes()
            .Where(type => !type.IsNested
                && type.GetCustomAttribute<EditorBrowsableAttribute>()?.State != EditorBrowsableState.Never)
            .Select(type => type.Name).Order(StringComparer.Ordinal));
}
