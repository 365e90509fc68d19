namespace BfsCore.Model.Configuration;

/// <summary>How new data of large files is stored (docs/internals/chunks.md). Frozen numbers.</summary>
internal enum DataLayout
{
    /// <summary>In the agreed state, like small files. Mounts of all releases can read it.</summary>
    Pages = 0,

    /// <summary>In chunks, of which each replica has a copy.</summary>
    Copies = 1,

    /// <summary>In erasure-coded chunks, which any n - 2f replicas yield.</summary>
    Coded = 2,
}

/// <summary>The names of the layouts in the cluster file and on the command line.</summary>
internal static class DataLayouts
{
    /// <summary>By their numbers.</summary>
    public static IReadOnlyList<string> Names { get; } = ["pages", "copies", "coded"];

    public static string Name(this DataLayout layout) => Names[(int)layout];

    public static DataLayout? Parse(string name) =>
        Enum.GetValues<DataLayout>().Where(layout => layout.Name() == name).Cast<DataLayout?>().FirstOrDefault();
}
