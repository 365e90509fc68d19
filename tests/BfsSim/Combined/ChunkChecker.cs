using BfsCore.Messages.Misbehavior;
using BfsDrive.Chunks;
using BfsDrive.Chunks.Reading;
using BfsSim.Chunks;

namespace BfsSim.Combined;

/// <summary>
/// What correct writers and readers of chunks are promised (docs/internals/chunks.md). From its Attach until a removal
/// that no power failure can undo, a chunk has its fragments on n - f disks, as a power failure would leave them. A
/// replica that has lied or lost data is excused until it has its fragment again, so k remain while at most f are. A
/// read returns the content, and fails for good only without k fragments. No reader accuses a replica that was always
/// correct.
/// </summary>
internal sealed class ChunkChecker(World world)
{
    public const string AttachedName = "chunks: attached", FreedName = "chunks: freed", ReadName = "chunks: reads";

    private const Flaws Excuses = Flaws.Lies | Flaws.LyingDisk | Flaws.Tainted | Flaws.Blank | Flaws.Damaged;

    private readonly List<KnownChunk> _chunks = [];

    /// <summary>The chunks that the state names after each execution.</summary>
    private readonly Dictionary<ulong, KnownChunk[]> _named = [];
    private readonly Dictionary<int, Flaws> _pastFlaws = [];

    public IReadOnlyList<DiskFragments> Disks => field ??=
        [.. world.Machines.Select(m => new DiskFragments(m.Node.Disk.Files, m.Address, world.Config.N))];

    public IReadOnlyList<KnownChunk> NamedAt(LedgerEntry entry) => _named.GetValueOrDefault(entry.Id, []);

    /// <summary>Whether a machine has had any of these flaws, as of the last check.</summary>
    public bool HasHad(Machine machine, Flaws flaws) => (_pastFlaws.GetValueOrDefault(machine.Address) & flaws) != 0;

    /// <summary>A correct client stores a chunk.</summary>
    /// <param name="ended">Gets null if the chunk may not be attached.</param>
    public void Store(LedgerClient client, ChunkReservation reservation, byte[] content, Action<KnownChunk?> ended)
    {
        var chunk = new KnownChunk(content, world.Config.N);
        _chunks.Add(chunk);
        client.Chunks!.Store(reservation, content.Length, bytes => content.CopyTo(bytes), stored =>
        {
            world.Note($"the upload of {client.Id} to slot {reservation.Slot} {(stored is null ? "fails" : "ends")}");
            world.Tally.Add(stored is null ? "chunks: failed uploads" : "chunks: stored");
            if (stored is { } digest)
            {
                chunk.Id = new ChunkId(reservation.Slot, reservation.DataFragments, content.Length, digest);
            }
            ended(stored is null ? null : chunk);
        });
    }

    /// <summary>A correct client reads a range of any chunk.</summary>
    public void Read(LedgerClient client, ChunkId id, int offset, int count, Action<FetchStatus> ended)
    {
        long startMicros = world.Events.NowMicros;
        client.Chunks!.Fetch(id, offset, count, (status, data) =>
        {
            byte[] content = new byte[count];
            data?.CopyTo(offset, content);
            data?.Release();
            world.Note($"{client.Id} reads slot {id.Slot}: {status}");
            world.Tally.Add(status == FetchStatus.Ok ? ReadName : $"{ReadName} that end as {status}");
            if (_chunks.Find(chunk => chunk.Id == id) is { } known)
            {
                SimulationException.Require(
                    status != FetchStatus.Ok || known.Content.AsSpan(offset, count).SequenceEqual(content),
                    $"{client.Id} reads other content from {known}");
                CheckStatus(known, status, startMicros);
            }
            ended(status);
        });
    }

    /// <summary>A replica has executed an operation.</summary>
    public void Executed(LedgerEntry entry, IChunkTable table)
    {
        if (_named.ContainsKey(entry.Id))
        {
            return;
        }
        KnownChunk[] named = [.. _chunks.Where(chunk => chunk.Id.Exists
            && table.StateOf(chunk.Id.Slot) is { Use: SlotUse.Attached } state && state.Chunk == chunk.Id)];
        _named[entry.Id] = named;
        world.Tally.Add(AttachedName, named.Except(NamedAt(entry.Parent!)).Count());
        foreach (KnownChunk freed in NamedAt(entry.Parent!).Except(named))
        {
            world.Tally.Add(FreedName);
            freed.Removals.Add(entry);
        }
    }

    public void Check()
    {
        Survey();
        LedgerEntry latest = world.Promises.Latest;
        foreach (KnownChunk chunk in _chunks.Where(chunk => !chunk.IsReleased))
        {
            chunk.IsReleased = chunk.Removals.Exists(IsOnDisks);
            if (!chunk.IsReleased && (NamedAt(latest).Contains(chunk) || chunk.Removals.Exists(latest.Includes)))
            {
                RequireQuorum(chunk);
            }
        }
        CheckAccusations();
    }

    /// <summary>The replicas have converged on this history.</summary>
    public void CheckEnd(LedgerEntry head)
    {
        Survey();
        foreach (KnownChunk chunk in NamedAt(head))
        {
            RequireQuorum(chunk);
        }
    }

    private void Survey()
    {
        foreach (Machine machine in world.Machines)
        {
            (int replica, bool isFlawed) = (machine.Address, (machine.RecentFlaws & Excuses) != 0);
            _pastFlaws[replica] = _pastFlaws.GetValueOrDefault(replica) | machine.RecentFlaws;
            machine.RecentFlaws = machine.Flaws;
            foreach (KnownChunk chunk in _chunks)
            {
                bool holds = !isFlawed && chunk.Id.Exists && Disks[replica].Has(chunk.Id);
                ref long? since = ref chunk.HeldSinceMicros[replica];
                since = holds ? since ?? world.Events.NowMicros : null;
                if (isFlawed)
                {
                    chunk.Excused |= 1UL << replica;
                }
                else if (holds)
                {
                    chunk.Excused &= ~(1UL << replica);
                }
            }
        }
    }

    private bool IsOnDisks(LedgerEntry entry) => entry.Batches.Any(batch =>
        Array.Exists(world.Machines, m => m.Node.Disk.SavedCheckpoint >= batch.Seq)
        || world.Machines.Count(m => m.Flaws != Flaws.None || m.Node.Disk.Holds(batch.Seq, batch.Batch))
            >= world.Config.Quorum);

    private void RequireQuorum(KnownChunk chunk)
    {
        int[] holders = [.. chunk.HoldersSince(world.Events.NowMicros)];
        SimulationException.Require(
            holders.Length + (int)ulong.PopCount(chunk.Excused) >= world.Config.N - world.Config.F,
            $"{chunk} may still be read, and only these disks have their fragments: {string.Join(", ", holders)}");
    }

    private void CheckStatus(KnownChunk chunk, FetchStatus status, long startMicros)
    {
        SimulationException.Require(status != FetchStatus.Inconsistent, $"{chunk} is said to be inconsistent");
        if (status == FetchStatus.Missing)
        {
            Survey();
            int[] holders = [.. chunk.HoldersSince(startMicros)];
            SimulationException.Require(holders.Length < chunk.Id.DataFragments,
                $"{chunk} is said to be missing, though these replicas have it: {string.Join(", ", holders)}");
        }
    }

    private void CheckAccusations()
    {
        foreach (LedgerClient client in world.Clients)
        {
            foreach (Accusation accusation in client.Engine?.Accusations ?? [])
            {
                SimulationException.Require(accusation.Offense != Offense.BadResult
                    || HasHad(world.Machines[accusation.Accused], Flaws.Lies | Flaws.LyingDisk | Flaws.Damaged),
                    $"{client.Id} accuses replica {accusation.Accused}, which was always correct, of a bad result");
            }
        }
    }
}
