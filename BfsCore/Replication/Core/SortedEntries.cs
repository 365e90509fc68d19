namespace BfsCore.Replication;

/// <summary>Trims tables that are sorted by sequence number.</summary>
internal static class SortedEntries
{
    public static void RemoveThrough<T>(this SortedDictionary<long, T> entries, long last)
    {
        while (entries.Count > 0 && entries.First().Key is var key && key <= last)
        {
            entries.Remove(key);
        }
    }

    public static void RemoveAbove<T>(this SortedDictionary<long, T> entries, long last) =>
        entries.Keys.Where(key => key > last).ToList().ForEach(key => entries.Remove(key));
}
