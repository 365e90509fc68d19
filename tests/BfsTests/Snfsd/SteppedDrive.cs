using System.Security.Cryptography;
using BfsCore;
using BfsCore.Model.Configuration;
using BfsCore.State;
using BfsDrive.Protocol;
using BfsReplica.FileService;
using ExecutionContext = BfsCore.ExecutionContext;

namespace BfsTests.Snfsd;

/// <summary>
/// A file service whose only input is <see cref="ExecutionStep"/>s, with digests of all its results and states. Stored
/// logs depend on its constants and its clients, so these never change.
/// </summary>
internal sealed class SteppedDrive(int version) : IDisposable
{
    public const int LimitedClient = 1, ConfinedClient = 3, ClientCount = 4;

    private const long FoundingBytes = 48 << 20, GrownBytes = 56 << 20;
    private const int HolderBlocks = 8;
    private const int StepsPerCheckpoint = 8;

    private readonly IncrementalHash _results = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
    private readonly IncrementalHash _states = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
    private readonly byte[] _result = new byte[Limits.MaxResultBytes];
    private PagedState? _pages;
    private ClientInfo[] _clients = [];
    private int _steps;

    public DriveService Service { get; private set; } = null!;

    /// <summary>Each "OP STATUS" that has occurred, and each "change STATUS" within a Changes.</summary>
    public HashSet<string> Outcomes { get; } = [];

    public string ResultsDigest => Convert.ToHexStringLower(_results.GetCurrentHash());

    public string StatesDigest => Convert.ToHexStringLower(_states.GetCurrentHash());

    public static uint CheckOf(byte[] result) => BitConverter.ToUInt32(SHA256.HashData(result));

    public bool HasBackgroundWork(long nowNanos) =>
        Service.HasChoresIn(new ExecutionContext { Version = version, Clients = [.. _clients], ClockNanos = nowNanos });

    /// <returns>The result with its status; empty unless a client has sent the operation.</returns>
    public byte[] Execute(ExecutionStep step)
    {
        byte[] result = [];
        switch (step.Kind)
        {
            case StepKind.Format:
                Format();
                break;
            case StepKind.Revoke:
                _clients[step.Client] = _clients[step.Client] with { IsRevoked = true };
                break;
            case StepKind.Forget:
                ((IService)Service).Forget(ContextOf(step) with { Client = _clients[step.Client].Id });
                _clients[step.Client] = _clients[step.Client] with { IsRevoked = false };
                break;
            case StepKind.Grow:
                Service.Open(new StateRegion(_pages!, 0, GrownBytes) { FoundingBytes = FoundingBytes });
                break;
            case StepKind.Background or StepKind.LargeStep:
                Service.Execute(ContextOf(step), step.Operation, _result);
                break;
            default:
                result = ExecuteForClient(step);
                break;
        }
        _results.AppendData(result);
        if (++_steps % StepsPerCheckpoint == 0)
        {
            byte[] digest = new byte[Digest.SizeBytes];
            Work.Checkpoint(_pages!).Write(digest);
            _states.AppendData(digest);
        }
        return result;
    }

    public void Dispose()
    {
        _pages?.Dispose();
        _results.Dispose();
        _states.Dispose();
    }

    private void Format()
    {
        _clients = [.. Enumerable.Range(0, ClientCount).Select(i =>
            new ClientInfo(new ClientId(Limits.FirstClientId + i), $"c{i}", new byte[65], RootSquash: false, []))];
        _clients[LimitedClient] =
            _clients[LimitedClient] with { RootSquash = true, AllowedUids = [1000], AllowedGids = [50] };
        _clients[ConfinedClient] = _clients[ConfinedClient] with { Subdirectory = "top" };
        _pages?.Dispose();
        _pages = new PagedState(GrownBytes);
        var config = new ClusterConfig
        {
            Replicas = [],
            Clients = _clients,
            Administrators = Administrators.Single(new byte[65]),
        };
        Service = new DriveService(config) { HolderBlocks = HolderBlocks };
        Service.Open(new StateRegion(_pages, 0, FoundingBytes) { FoundingBytes = FoundingBytes });
    }

    private ExecutionContext ContextOf(ExecutionStep step) =>
        new(default, step.TimeNanos, ReadOnly: step.Kind == StepKind.Unordered)
        {
            SpaceLimit = step.SpaceLimit < 0 ? null : step.SpaceLimit,
            Version = version,
            DataFragments = 2,
            Clients = [.. _clients],
            IsLargeStep = step.Kind == StepKind.LargeStep,
        };

    private byte[] ExecuteForClient(ExecutionStep step)
    {
        ClientInfo client = _clients[step.Client];
        ExecutionContext context = ContextOf(step) with { Client = client.Id, Rights = client, Clients = null };
        byte[] result = _result[..Service.Execute(context, step.Operation, _result)];
        var op = (FileOp)new WireReader(step.Operation).U16();
        var reader = new WireReader(result);
        var status = (Errno)reader.I32();
        Outcomes.Add($"{op} {status}");
        if (op == FileOp.Changes && status == Errno.Ok)
        {
            for (reader.U64(); reader.Remaining > 0; reader.Name())
            {
                Outcomes.Add($"change {(Errno)reader.I32()}");
            }
        }
        return result;
    }
}
