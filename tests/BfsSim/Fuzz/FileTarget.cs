using BfsCore;
using BfsCore.Model.Configuration;
using BfsCore.State;
using BfsReplica.FileService;
using BfsReplica.FileService.Diagnostics;
using BfsSim.Nodes;
using BfsSim.Services;

namespace BfsSim.Fuzz;

/// <summary>
/// snfsd under malformed operations; its volume must stay consistent. In three episodes of four it has the latest
/// version, and its clients hold partial delegations, and take and restore snapshots.
/// </summary>
internal sealed class FileTarget : IDisposable
{
    private const long StateBytes = 5 << 20;

    private readonly PagedState _pages = new(StateBytes);
    private readonly DriveService _service;
    private readonly DelegationChecker _checked;
    private readonly IWorkload[] _workloads;
    private readonly byte[] _result = new byte[Limits.MaxResultBytes];
    private readonly ClusterConfig _config;
    private readonly SimRandom _random;
    private readonly int _version;
    private readonly FileWorkload _guesses;
    private readonly SnapshotWorkload _snapshots;
    private readonly SnapshotChecker _snapshotChecker;
    private SnapshotHistory _history = new();
    private long _nanos = 1_700_000_000_000_000_000;
    private int _client;

    public FileTarget(ClusterConfig config, SimRandom random)
    {
        config = config with { Administrators = Administrators.Single(new byte[65]) };
        (_config, _random) = (config, random);
        _version = random.PerMille(750) ? ProtocolVersion.Latest : random.Below(ProtocolVersion.Latest);
        SimOptions options = SimOptions.Draw(random.Fork()) with
        {
            Operations = int.MaxValue,
            LargeValuesPerMille = 30,
            Keys = 5,
            TellVersions = true,
        };
        var holders = new Holders(options, random.Fork(), Tally);
        _service = Holders.CreateService(config);
        _checked = holders.Check(_service, config, trustsTimes: false);
        _guesses = new FileWorkload(options, random.Fork());
        _snapshots = new SnapshotWorkload(random.Fork());
        _snapshotChecker = new SnapshotChecker(_service, config, what => Tally.Add(what));
        _checked.Open(_pages.Window(0, StateBytes));
        _workloads = _version == ProtocolVersion.Latest ? [.. config.Clients.Select(_ => holders.CreateWorkload())]
            : [new FileWorkload(options, random.Fork())];
    }

    /// <summary>What has happened to delegations and snapshots.</summary>
    public Tally Tally { get; } = new();

    /// <summary>Executes a well-formed operation, so that later ones find files, and returns it.</summary>
    public byte[] Next()
    {
        _client = _random.Below(_workloads.Length);
        _nanos += _random.Choose(0, 1_000_000, 400_000_000);
        if (_service.HasChoresIn(new ExecutionContext { Version = _version, ClockNanos = _nanos + 1 }))
        {
            Execute(default, [], readOnly: false);
        }
        if (_version == ProtocolVersion.Latest && _random.PerMille(100))
        {
            return NextOnSnapshots();
        }
        (byte[] operation, _) = _workloads[_client].Next();
        int length = Execute(operation, readOnly: false);
        _workloads[_client].Completed(operation, _result.AsSpan(0, length));
        return operation;
    }

    /// <summary>As the client of the last <see cref="Next"/>.</summary>
    public int Execute(ReadOnlySpan<byte> operation, bool readOnly)
    {
        int length = Execute(_config.Clients[_client].Id,
            operation[..Math.Min(operation.Length, Limits.MaxOperationBytes)], readOnly);
        SimulationException.Require(length >= 4 && length <= Limits.MaxResultBytes, $"a result of {length} bytes");
        return length;
    }

    public void Check()
    {
        if (_version == ProtocolVersion.Latest)
        {
            _snapshotChecker.Verify(_history);
        }
        IReadOnlyList<string> problems = ConsistencyCheck.Run(_service);
        SimulationException.Require(problems.Count == 0,
            $"the volume contradicts itself: {string.Join("; ", problems.Take(5))}");
    }

    public void Dispose() => _pages.Dispose();

    /// <summary>A command comes first, with one of its bytes changed in half of the cases.</summary>
    private byte[] NextOnSnapshots()
    {
        byte[] command = (_random.PerMille(900) ? _snapshots.Deletion() : _snapshots.Schedule(0)).Encode();
        command[_random.Below(command.Length)] ^= (byte)_random.Choose(0, _random.Below(256));
        Execute(default, command, readOnly: false);
        byte[] operation = _random.Choose(_snapshots.Create(), _snapshots.Restore(), SnapshotWorkload.List());
        _snapshots.Learn(operation, _result.AsSpan(0, Execute(operation, readOnly: false)));
        return _random.PerMille(500) ? operation : _snapshots.InSnapshot(_guesses.Next().Operation);
    }

    private int Execute(ClientId client, ReadOnlySpan<byte> operation, bool readOnly)
    {
        var context = new ExecutionContext(client, ++_nanos, readOnly) { Version = _version };
        _pages.ReadOnlyGuard = readOnly;
        int length = _checked.Execute(context, operation, _result);
        _pages.ReadOnlyGuard = false;
        if (!readOnly)
        {
            _history = _snapshotChecker.After(_history, context, operation, _result.AsSpan(0, length));
        }
        return length;
    }
}
