using BfsDrive.Chunks;
using BfsSoak.Machines;

namespace BfsSoak.Faults;

/// <summary>Harms the fragments on a replica's disk, without the replica's knowledge.</summary>
internal static class FragmentFaults
{
    private const int MaxHarmed = 40;
    private const int BlockBytes = ChunkShape.BlockBytes;

    /// <summary>The label and the first blocks, which even a short fragment has.</summary>
    private const int LeastBytes = 8 * BlockBytes;

    private enum Harm
    {
        Lost,
        Damaged,
        Torn,
    }

    /// <summary>Loses, damages and tears some of them. An operator then has the replica check all.</summary>
    public static ActiveFault Spoil(Replica target, int seed)
    {
        var random = new Random(seed);
        FragmentPlace[] places = target.Chunks.Occupied();
        random.Shuffle(places);
        int count = Math.Min(places.Length, random.Next(1, MaxHarmed + 1));
        int[] tally = new int[Enum.GetValues<Harm>().Length];
        foreach (FragmentPlace place in places[..count])
        {
            var harm = (Harm)random.Next(tally.Length);
            if (TryInflict(harm, place, at: random.Next(LeastBytes)))
            {
                tally[(int)harm]++;
            }
        }
        return new ActiveFault($"of {places.Length} fragments of replica {target.Id}: " + string.Join(", ",
                Enum.GetValues<Harm>().Select(harm => $"{tally[(int)harm]} {harm.ToString().ToLowerInvariant()}")),
            Check: () => target.Machine.Insist("recover", $"{target.Id}"));
    }

    /// <summary>Kills the replica, which has the files open, and removes chunks/.</summary>
    public static string RemoveAll(Replica target)
    {
        target.Crash();
        Command.Must("rm", "-rf", target.Chunks.Directory);
        target.Machine.Flush();
        return $"killed replica {target.Id}, and removed its chunks";
    }

    /// <returns>False if the disk is too full even for that.</returns>
    private static bool TryInflict(Harm harm, FragmentPlace place, int at)
    {
        int file = Posix.Open(place.File, Posix.ReadWrite);
        try
        {
            if (harm == Harm.Damaged)
            {
                byte[] one = new byte[1];
                Posix.ReadAt(file, one, place.Offset + at);
                one[0] ^= 1;
                Posix.WriteAt(file, one, place.Offset + at);
            }
            else
            {
                int kept = harm == Harm.Lost ? 0 : (1 + (at / BlockBytes)) * BlockBytes;
                Posix.Punch(file, place.Offset + kept, place.Bytes - kept);
            }
            return true;
        }
        catch (PosixException e) when (e.Errno == PosixException.NoSpace)
        {
            return false;
        }
        finally
        {
            Posix.Abandon(file);
        }
    }
}
