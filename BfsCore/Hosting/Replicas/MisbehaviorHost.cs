using BfsCore.Messages.Misbehavior;
using BfsCore.Replication;
using Microsoft.Extensions.Logging;

namespace BfsCore.Hosting.Replicas;

/// <summary>Logs and saves a replica's testimony, and answers queries for it.</summary>
internal sealed class MisbehaviorHost : IStatusQuery
{
    private readonly Replica _replica;
    private readonly INetwork _network;
    private readonly AccusationFile _file;
    private readonly AccusationLog _log;

    /// <summary>As of the last second, so that a flood of queries costs little.</summary>
    private ReplicaTestimony _testimony;
    private IReadOnlyList<Claim> _saved;

    /// <summary>A slow disk must not hold up the event loop.</summary>
    private Task<bool> _saving = Task.FromResult(true);

    public MisbehaviorHost(Replica replica, int n, INetwork network, string replicaDirectory, ILogger logger)
    {
        (_replica, _network, _log) = (replica, network, new AccusationLog(logger));
        _file = new AccusationFile(replicaDirectory, n);
        long now = MisbehaviorProtocol.WallNanos;
        replica.Testifier.Restore(_file.Load(now));
        _testimony = replica.Testifier.Testify(now);
        _saved = _testimony.Claims;
    }

    public void OnSecond()
    {
        long now = MisbehaviorProtocol.WallNanos;
        _testimony = _replica.Testifier.Testify(now);
        foreach (Claim claim in _testimony.Claims)
        {
            _log.Write(claim.Accusation, claim.Witness == _replica.Id.Value ? null : new ClientId(claim.Witness), now);
        }
        if (_saving.IsCompleted && !(_saving.Result && _saved.SequenceEqual(_testimony.Claims)))
        {
            IReadOnlyList<Claim> claims = _saved = _testimony.Claims;
            _saving = Task.Run(() => _file.TrySave(claims, now));
        }
    }

    public bool TryAnswer(ReadOnlySpan<byte> message, SourceAddress source)
    {
        if (!MisbehaviorProtocol.TryReadQuery(message, out ulong nonce))
        {
            return false;
        }
        Span<byte> answer = stackalloc byte[MisbehaviorProtocol.SizeBytes];
        MisbehaviorProtocol.WriteAnswer(answer, nonce, _replica.Id, _testimony, MisbehaviorProtocol.WallNanos);
        _network.Answer(source, answer);
        return true;
    }
}
