namespace BfsReplica.ChunkStore;

/// <summary>
/// Corrects the index of a group of slots where the files contradict it, at the cost of a few reads. It waits for the
/// disk, is thread-safe, and throws <see cref="IOException"/>.
/// </summary>
/// <param name="self">This replica's number.</param>
internal sealed class IndexCheck(FragmentFiles files, FragmentIndex index, int self)
{
    /// <summary>Lists occupied slots that have no entry as unverified. A crash can lose a fragment's entry.</summary>
    public void ListOccupied(uint first, int count, int dataFragments)
    {
        IndexEntry[] entries = index.Read(dataFragments, first, count);
        for (int i = Array.IndexOf(entries, default); i >= 0; i = Array.IndexOf(entries, default, i + 1))
        {
            if (files.NextOccupied(first + (uint)i, dataFragments) is not { } slot || slot - first >= count)
            {
                return;
            }
            index.Replace(dataFragments, slot, default, IndexEntry.Unverified);
            i = (int)(slot - first);
        }
    }

    /// <summary>
    /// Unlists the fragments that are not on the disk. It samples the last and the newest fragment, and checks all only
    /// if one of these is absent. That detects a file that was removed, emptied or cut short, an older copy, and
    /// another replica's file.
    /// </summary>
    /// <param name="unlisted">Receives their slots, with the former entries.</param>
    public void UnlistAbsent(uint first, int count, int dataFragments, List<(uint Slot, IndexEntry Entry)> unlisted)
    {
        (uint Slot, IndexEntry Entry)[] listed = [.. index.Read(dataFragments, first, count)
            .Select((entry, i) => (Slot: first + (uint)i, Entry: entry)).Where(one => one.Entry.Bytes > 0)];
        if (listed.Length == 0)
        {
            return;
        }
        (uint, IndexEntry)[] samples = [listed[^1], listed.MaxBy(one => one.Entry.ReservedNanos)];
        if (!samples.Distinct().Any(IsAbsent))
        {
            return;
        }
        foreach ((uint slot, IndexEntry entry) in listed.Where(IsAbsent))
        {
            if (index.Replace(dataFragments, slot, entry, IndexEntry.Unverified))
            {
                unlisted.Add((slot, entry));
            }
        }

        bool IsAbsent((uint Slot, IndexEntry Entry) one) =>
            !files.SeemsToHave(one.Slot, dataFragments, one.Entry, self);
    }
}
