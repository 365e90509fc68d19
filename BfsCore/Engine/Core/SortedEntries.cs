namespace BfsCore.Engine.Core;

/// <summary>Trims tables whose keys begin with a sequence number.</summary>
internal static class SortedEntries
{
    public static void RemoveThrough<T>(this SortedDictionary<long, T> entries, long last)
    {
        while (entries.Count > 0 && entries.First().Key is var key && key <= last)
        {
            entries.Remove(key);
        }
    }

    public static void RemoveThrough<T>(this Dictionary<(SeqNum Seq, Digest Digest), T> batches, SeqNum last)
    {
#pragma warning disable RS0030 // The order of removal does not matter.
        foreach (((SeqNum Seq, Digest Digest) key, _) in batches)
#pragma warning restore RS0030
        {
            if (key.Seq <= last)
            {
                batches.Remove(key);
            }
        }
    }

    public static void RemoveAbove<T>(this SortedDictionary<long, T> entries, long last) =>
        entries.Keys.Where(key => key > last).ToList().ForEach(key => entries.Remove(key));
}
