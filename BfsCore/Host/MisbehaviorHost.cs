using BfsCore.Messages.Misbehavior;
using BfsCore.Net.Calls;
using BfsCore.Replication;
using Microsoft.Extensions.Logging;

namespace BfsCore.Host;

/// <summary>Logs and saves a replica's testimony, and answers queries for it.</summary>
internal sealed class MisbehaviorHost
{
    private readonly Replica _replica;
    private readonly AccusationFile _file;
    private readonly AccusationLog _log;

    /// <summary>As of the last second, so that a flood of queries costs little.</summary>
    private ReplicaTestimony _testimony;
    private IReadOnlyList<Claim> _saved;

    /// <summary>A slow disk must not hold up the event loop.</summary>
    private Task<bool> _saving = Task.FromResult(true);

    public MisbehaviorHost(Replica replica, int n, string replicaDirectory, ILogger logger)
    {
        _replica = replica;
        _log = new AccusationLog(logger);
        _file = new AccusationFile(replicaDirectory, n);
        long now = ClockReport.WallNanos;
        replica.Testifier.Restore(_file.Load(now));
        _testimony = replica.Testifier.Testify(now);
        _saved = _testimony.Claims;
    }

    public void OnSecond()
    {
        long now = ClockReport.WallNanos;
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

    public void AddTo(CallServer calls) =>
        calls.On(Questions.Testimony, (_, _) => PackedTestimony.Of(_testimony, ClockReport.WallNanos));
}
