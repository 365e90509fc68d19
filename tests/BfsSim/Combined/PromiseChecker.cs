using BfsCore;
using BfsCore.Messages;
using BfsDrive.Protocol;

namespace BfsSim.Combined;

/// <summary>An operation of a correct client.</summary>
/// <param name="Era">How many power failures of more than f replicas preceded it.</param>
/// <param name="After">The latest execution that any client had seen when it was invoked.</param>
/// <param name="AfterDurable">The same of those that were acknowledged as durable.</param>
/// <param name="Covers">What its client had completed by then.</param>
internal sealed record Call(ClientId Client, int Number, byte[] Operation, RequestKind Kind, int Era,
    LedgerEntry After, LedgerEntry AfterDurable, int Covers)
{
    public override string ToString() => $"operation {Number} of {Client}";
}

/// <summary>
/// What clients are promised (docs/internals/agreement.md), checked at every result. Histories are linearizable and
/// execute each operation once; only a power failure of more than f replicas may undo anything, and never what was
/// acknowledged as durable. A durable operation covers all that its client had completed, unless the client was told of
/// a loss, which it is not told without one. Revoked clients get nothing executed, handles are not reused, and elapsed
/// time neither goes back nor jumps.
/// </summary>
internal sealed class PromiseChecker(Ledger ledger, bool files)
{
    /// <summary>The version that brought loss reports, unique handles and elapsed time.</summary>
    public const int SafeVersion = 8;

    /// <summary>More than a run lasts, and less than clocks jump.</summary>
    private const long LongestStepNanos = 1_800_000_000_000;

    private readonly Dictionary<ClientId, Session> _sessions = [];
    private readonly Dictionary<FileHandle, Call> _handles = [];
    private readonly List<(ClientId Client, int Invoked)> _lossReports = [];
    private int _era;

    private sealed class Session
    {
        public int Invoked { get; set; }

        /// <summary>Its ordered operations in the order of their results; null for those that were refused.</summary>
        public List<LedgerEntry?> Completed { get; } = [];

        /// <summary>So many of these are durable, were reported as lost, or belong to an earlier process.</summary>
        public int Settled { get; set; }

        /// <summary>The first operation that was invoked after the confirmation of its revocation.</summary>
        public int RevokedFrom { get; set; } = int.MaxValue;
        public bool MayBeRefused { get; set; }

        /// <summary>Of each former holder: its <see cref="RevokedFrom"/>, and its last operation.</summary>
        public List<(int RevokedFrom, int Last)> Former { get; } = [];
    }

    /// <summary>The latest execution that a client has seen and that no power failure may have undone.</summary>
    public LedgerEntry Latest { get; private set; } = ledger.Root;

    /// <summary>The latest execution that was acknowledged as durable.</summary>
    public LedgerEntry Durable { get; private set; } = ledger.Root;

    public int LossReports => _lossReports.Count;

    /// <summary>More than f replicas may have forgotten their votes.</summary>
    public void AllowUndoing() => (_era, Latest) = (_era + 1, Durable);

    public void Restarted(ClientId client) => Of(client).Settled = Of(client).Completed.Count;

    public void RevocationProposed(ClientId client) => Of(client).MayBeRefused = true;

    public void RevocationConfirmed(ClientId client) => Of(client).RevokedFrom = Of(client).Invoked + 1;

    /// <summary>The next holder of a place numbers its operations on from the last one's.</summary>
    public void PassedOn(ClientId client)
    {
        Session session = Of(client);
        session.Former.Add((session.RevokedFrom, session.Invoked));
        (session.RevokedFrom, session.MayBeRefused) = (int.MaxValue, false);
    }

    public int GenerationOf(ClientId client, int number) => Of(client).Former.Count(former => former.Last < number);

    public Call Invoke(ClientId client, byte[] operation, RequestKind kind) =>
        new(client, ++Of(client).Invoked, operation, kind, _era, Latest, Durable, Of(client).Completed.Count);

    public void LossReported(ClientId client)
    {
        SimulationException.Require(_era > 0, $"{client} is told of lost operations, though no power failure took any");
        _lossReports.Add((client, Of(client).Invoked));
        Of(client).Settled = Of(client).Completed.Count;
    }

    /// <summary>A trusted replica executes an operation.</summary>
    /// <param name="generation">Of the holder with whose rights it executes.</param>
    public void Executed(LedgerEntry entry, int generation = 0)
    {
        Session session = Of(entry.Client);
        SimulationException.Require(generation == GenerationOf(entry.Client, entry.Number),
            $"{entry} is executed as one of holder {generation} of its place");
        bool isFormer = generation < session.Former.Count;
        SimulationException.Require(
            entry.Number < (isFormer ? session.Former[generation].RevokedFrom : session.RevokedFrom),
            $"{entry} is executed, though it was invoked after its client's revocation was confirmed");
        long step = entry.ElapsedNanos - entry.Parent!.ElapsedNanos;
        SimulationException.Require(entry.Parent.Version < SafeVersion || step is >= 0 and < LongestStepNanos,
            $"elapsed time moves by {step / 1_000_000} ms before {entry}");
    }

    /// <returns>Where it took place; null if it was refused.</returns>
    public LedgerEntry? Completed(Call call, ReadOnlySpan<byte> reply)
    {
        Session session = Of(call.Client);
        if (reply.IsEmpty)
        {
            SimulationException.Require(session.MayBeRefused, $"{call} is refused, though its client was not revoked");
            session.Completed.Add(null);
            return null;
        }
        SimulationException.Require(call.Number < session.RevokedFrom, $"{call} succeeds after the revocation");
        ReadOnlySpan<byte> result = reply[..^sizeof(ulong)];
        LedgerEntry entry = ledger[BitConverter.ToUInt64(reply[result.Length..])];
        SimulationException.Require(ledger.HasResult(entry, call.Client, call.Number, result),
            $"{call} has a result that no replica computed");
        CheckOrder(call, entry);
        if (call.Kind == RequestKind.Durable)
        {
            CheckDurable(call, session, entry);
        }
        if (entry.Client == call.Client && entry.Number == call.Number)
        {
            session.Completed.Add(entry);
            CheckOnce(entry);
            CheckHandle(call, entry, result);
        }
        return entry;
    }

    private void CheckOrder(Call call, LedgerEntry entry)
    {
        SimulationException.Require(entry.Includes(call.AfterDurable),
            $"{call.AfterDurable} was acknowledged as durable, and is missing from the history of {call}");
        if (call.Era == _era)
        {
            SimulationException.Require(entry.Includes(call.After),
                $"{call.After} had completed, and is missing from the history of {call}");
            Latest = Later(Latest, entry);
        }
    }

    private void CheckDurable(Call call, Session session, LedgerEntry entry)
    {
        (Durable, Latest) = (Later(Durable, entry), Later(Latest, entry));
        for (; session.Settled < call.Covers; session.Settled++)
        {
            LedgerEntry? earlier = session.Completed[session.Settled];
            SimulationException.Require(
                earlier is null || Math.Min(earlier.Version, entry.Version) < SafeVersion || entry.Includes(earlier),
                $"{call} is acknowledged as durable, and its client was not told that {earlier} is lost");
        }
    }

    private static LedgerEntry Later(LedgerEntry a, LedgerEntry b)
    {
        (LedgerEntry earlier, LedgerEntry later) = a.Depth < b.Depth ? (a, b) : (b, a);
        SimulationException.Require(later.Includes(earlier), $"clients saw {a} and {b} in different histories");
        return later;
    }

    private static void CheckOnce(LedgerEntry entry)
    {
        for (LedgerEntry? earlier = entry.Parent; earlier is not null; earlier = earlier.Parent)
        {
            SimulationException.Require(earlier.Client != entry.Client || earlier.Number != entry.Number,
                $"{entry} was executed twice");
        }
    }

    private void CheckHandle(Call call, LedgerEntry entry, ReadOnlySpan<byte> result)
    {
        if (!files || entry.Version < SafeVersion)
        {
            return;
        }
        var op = (FileOp)new WireReader(call.Operation).U16();
        var reader = new WireReader(result);
        if (op is FileOp.Create or FileOp.Mkdir or FileOp.Symlink or FileOp.CreateUnnamed && reader.I32() == 0
            && (op != FileOp.Create || reader.U8() == 0))
        {
            FileHandle handle = reader.Attributes().Handle;
            SimulationException.Require(_handles.TryAdd(handle, call),
                $"{call} creates a file with the handle that {_handles[handle]} was given");
        }
    }

    /// <summary>The replicas have converged on this history.</summary>
    public void CheckEnd(LedgerEntry head)
    {
        SimulationException.Require(head.Includes(Latest), $"{Latest} is missing from the final state");
        foreach ((ClientId client, int invoked) in _lossReports)
        {
            // Refusals leave no entry, so nothing tells whether one was undone.
            SimulationException.Require(
                Of(client).Completed.Exists(e => e is null || (e.Number <= invoked && !head.Includes(e))),
                $"{client} was told of lost operations, and none of its operations is lost");
        }
    }

    private Session Of(ClientId client) =>
        _sessions.TryGetValue(client, out Session? session) ? session : _sessions[client] = new Session();
}
