using BfsCore.Messages;
using BfsDrive.Chunks;
using BfsDrive.Chunks.Reading;
using BfsSim.Chunks;
using BfsSim.Services;

namespace BfsSim.Combined;

/// <summary>
/// The end of a run with chunks, once the replicas have converged and none lies. Each gets its fragment of every chunk
/// that has k, and drops those of free slots. Then those chunks are read. Only damaged disks are scrubbed.
/// </summary>
internal sealed class ChunkEnding(World world)
{
    public const string RepairedName = "chunks: bytes repaired";

    private const long TimeoutMicros = 120_000_000, LongestPauseMicros = 1_000_000;

    private ChunkChecker Checker => world.Chunks!;

    private Machine[] Present => Array.FindAll(world.Machines, m => !m.Has(Flaws.Gone));

    private LedgerClient Reader => world.Clients[0];

    private IEnumerable<int> Families => new[] { 1, world.Config.N - (2 * world.Config.F) }.Distinct();

    /// <summary>Faults of more than f replicas before a repair may have destroyed the others.</summary>
    private IEnumerable<KnownChunk> Readable => Checker.NamedAt(world.Promises.Latest).Where(chunk =>
        Present.Count(m => Checker.Disks[m.Address].Has(chunk.Id)) >= chunk.Id.DataFragments);

    public void Check()
    {
        Checker.CheckEnd(world.HeadOf(Present[0]));
        Await(FirstMissing);
        Await(FirstLeftOver);
        KnownChunk[] readable = [.. Readable];
        world.Tally.Add("chunks: lost to more than f faults",
            Checker.NamedAt(world.Promises.Latest).Count - readable.Length);
        world.Tally.Add(RepairedName, Present.Sum(m => SimChunkPart.StoreOf(m.Node).Health.RepairedBytes));
        Array.ForEach(readable, Read);
        Checker.Check();
    }

    /// <param name="problem">Null when all is done.</param>
    private void Await(Func<string?> problem)
    {
        long end = world.Events.NowMicros + TimeoutMicros;
        for (long pause = 200_000; problem() is { } text; pause = Math.Min(pause + (pause / 4), LongestPauseMicros))
        {
            NoProgressException.Require(world.Events.NowMicros < end, text);
            // Only the primary can make an idle drive reach a checkpoint.
            Reader.TryInvoke(ChunkRequests.Nothing(), RequestKind.Ordered, _ => { });
            foreach (Machine machine in Present.Where(NeedsScrubbing))
            {
                SimChunkPart.StoreOf(machine.Node).Scrubber.Check(first: 0, pages: int.MaxValue, (_, _) => { });
            }
            world.Run(pause);
        }
    }

    private bool NeedsScrubbing(Machine machine) =>
        machine.IsUp && Checker.HasHad(machine, Flaws.Damaged | Flaws.LyingDisk);

    private string? FirstMissing() => (
        from chunk in Readable
        from machine in Present
        where !Checker.Disks[machine.Address].Has(chunk.Id)
            && !IsOfFuture(machine, chunk.Id.Slot, chunk.Id.DataFragments)
        select $"{machine} does not get its fragment of {chunk}").FirstOrDefault();

    private string? FirstLeftOver()
    {
        foreach (Machine machine in Present)
        {
            if (world.SlotsOf(machine) is not { } slots)
            {
                return $"{machine} has no state";
            }
            DiskFragments disk = Checker.Disks[machine.Address];
            foreach (int dataFragments in Families)
            {
                foreach (uint slot in disk.UsedSlots(dataFragments))
                {
                    if (slots.ElementAtOrDefault((int)slot).Use == SlotUse.Free
                        && !IsOfFuture(machine, slot, dataFragments))
                    {
                        return $"{machine} keeps a fragment in the free slot {slot} (k = {dataFragments})";
                    }
                }
            }
        }
        return null;
    }

    /// <summary>
    /// A power failure has undone a reservation that was made while the clocks were ahead. No replica can tell its
    /// fragment from one whose reservation it has yet to execute.
    /// </summary>
    private bool IsOfFuture(Machine machine, uint slot, int dataFragments) => world.Occurred.Has(Feature.ClockJump)
        && machine.Replica.StateIsWhole
        && Checker.Disks[machine.Address].ReservedNanosIn(slot, dataFragments) > machine.Replica.AgreedNanos;

    private void Read(KnownChunk chunk)
    {
        long end = world.Events.NowMicros + TimeoutMicros;
        while (Readable.Contains(chunk))
        {
            FetchStatus? status = null;
            Checker.Read(Reader, chunk.Id, 0, chunk.Id.Bytes, ended => status = ended);
            world.Run(TimeoutMicros, () => status is not null);
            if (status == FetchStatus.Ok)
            {
                return;
            }
            NoProgressException.Require(world.Events.NowMicros < end, $"a read of {chunk} ends as {status}");
            // As a mount's next request would, it renews the keys of replicas that have restarted.
            Reader.TryInvoke(ChunkRequests.Nothing(), RequestKind.Ordered, _ => { });
            world.Run(TimeoutMicros, () => Reader.IsIdle);
        }
    }
}
