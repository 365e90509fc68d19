using System.Text;

namespace BfsDrive.Protocol;

/// <summary>An encrypted directory that has a grant for some key.</summary>
/// <param name="Handle">The default if the caller cannot reach it.</param>
/// <param name="Path">For people; empty if it was not found.</param>
/// <param name="Clients">How many of its grants are those of present clients.</param>
internal sealed record GrantedRoot(FileHandle Handle, string Path, int Clients);

/// <summary>The result of a FindGrants.</summary>
/// <param name="Next">Where the next page begins; 0 after the last.</param>
/// <param name="IsComplete">False if the replicas may not know all encrypted directories yet.</param>
internal sealed record GrantedRoots(IReadOnlyList<GrantedRoot> Roots, int Next, bool IsComplete)
{
    public const int MaxPerPage = 32;

    /// <summary>A longer path loses its beginning, so that a page fits a result.</summary>
    private const int MaxPathLength = 500;

    public static GrantedRoots Read(WireReader reader)
    {
        int next = reader.U16();
        bool isComplete = reader.U8() != 0;
        List<GrantedRoot> roots = [];
        while (reader.Ok && reader.Remaining > 0)
        {
            roots.Add(new GrantedRoot(reader.Handle(), Encoding.UTF8.GetString(reader.Name()), reader.U8()));
        }
        return new GrantedRoots(roots, next, isComplete);
    }

    public void Write(ref WireWriter writer)
    {
        writer.U16((ushort)Next);
        writer.U8(IsComplete ? (byte)1 : (byte)0);
        foreach ((FileHandle handle, string path, int clients) in Roots)
        {
            writer.Handle(handle);
            writer.Name(Encoding.UTF8.GetBytes(path.Length > MaxPathLength ? "..." + path[^MaxPathLength..] : path));
            writer.U8((byte)clients);
        }
    }
}
