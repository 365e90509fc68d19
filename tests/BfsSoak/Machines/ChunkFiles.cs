using BfsDrive.Chunks;
using BfsDrive.Chunks.Fragments;

namespace BfsSoak.Machines;

/// <summary>The place of one fragment on a replica's disk.</summary>
internal sealed record FragmentPlace(string File, long Offset, int Bytes);

/// <summary>A replica's chunks/ directory, seen from outside (docs/internals/chunks.md, "Files").</summary>
internal sealed class ChunkFiles(string replicaDirectory)
{
    public string Directory { get; } = Path.Combine(replicaDirectory, FragmentLayout.DirectoryName);

    public bool Exists => System.IO.Directory.Exists(Directory);

    /// <summary>The slots that take space, whatever they hold.</summary>
    public FragmentPlace[] Occupied() =>
        Exists ? [.. System.IO.Directory.GetFiles(Directory, "fragments.*").Order().SelectMany(OccupiedIn)] : [];

    private static List<FragmentPlace> OccupiedIn(string path)
    {
        int bytes = ChunkShape.Full(dataFragments: int.Parse(Path.GetFileName(path).Split('.')[1])).DiskBytes;
        List<FragmentPlace> places = [];
        int file = Posix.Open(path, Posix.ReadOnly);
        try
        {
            for (long from = 0; Posix.NextData(file, from) is { } data; from = places[^1].Offset + bytes)
            {
                places.Add(new FragmentPlace(path, data - (data % bytes), bytes));
            }
            return places;
        }
        finally
        {
            Posix.Abandon(file);
        }
    }
}
