using BfsCore;
using BfsCore.Messages;
using BfsCore.Net.Calls;

namespace BfsSoak.Faults;

/// <summary>What an <see cref="Intruder"/> tells commands and monitors, which ask without session keys.</summary>
internal sealed class FalseAnswers(ClusterConfig config, ReplicaId id, ISigner signer, Random random)
{
    private readonly Members _members = (Members)random.Next(Enum.GetValues<Members>().Length);

    private CallServer? _calls;

    /// <summary>How it answers a MEMBER-QUERY.</summary>
    private enum Members
    {
        /// <summary>As a build that knows no changes of members.</summary>
        NotAtAll,
        Unsigned,
        Signed,
    }

    /// <returns>Null if it says nothing.</returns>
    public byte[]? To(ReadOnlySpan<byte> query)
    {
        if (MonitorProtocol.IsMonitor(query))
        {
            return (_calls ??= NewServer()).Answer(query, default);
        }
        return MemberQuery.TryParse(query, out _) && _members != Members.NotAtAll
            ? LastChange(MemberQuery.SerialOf(query)) : null;
    }

    private CallServer NewServer()
    {
        var calls = new CallServer(config, id);
        calls.On(Questions.Status, (_, _) => Status());
        return calls;
    }

    /// <summary>It is well, and anywhere. Its checkpoint is one that no correct replica reaches.</summary>
    private MonitorAnswer Status()
    {
        long executed = AnyNumber();
        return new MonitorAnswer
        {
            Id = id.Value,
            Activity = ReplicaActivity.Active,
            IsPrimary = random.Next(2) == 0,
            View = AnyNumber(),
            LastExecuted = executed,
            LastCommitted = executed,
            StableCheckpoint = random.NextInt64(int.MaxValue, long.MaxValue),
            StableDigest = AnyDigest(),
            UptimeMicros = AnyNumber(),
            MissingPeers = (ulong)random.Next(1 << config.N),
        };
    }

    /// <summary>A change that nobody made, just before or after the true one.</summary>
    private byte[] LastChange(ulong serial)
    {
        long number = Math.Max(0, config.Changes.Count + random.Next(-1, 3));
        Digest digest = AnyDigest();
        byte[] signature = new byte[_members == Members.Signed ? MemberMessage.SignatureBytes : 0];
        if (signature.Length > 0)
        {
            signer.Sign(MemberMessage.Statement(id, number, digest), signature);
        }
        byte[] answer = new byte[MemberMessage.MaxBytes];
        return answer[..MemberMessage.Write(answer, id, number, digest, change: default, (uint)serial, signature)];
    }

    private long AnyNumber() => random.NextInt64() >> random.Next(64);

    private Digest AnyDigest()
    {
        byte[] bytes = new byte[Digest.SizeBytes];
        random.NextBytes(bytes);
        return Digest.Read(bytes);
    }
}
