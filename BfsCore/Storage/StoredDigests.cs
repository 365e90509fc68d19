using BfsCore.Hosting.Storage;
using BfsCore.State;

namespace BfsCore.Storage;

/// <summary>A copy-on-write mapping of state.digests.</summary>
internal abstract unsafe class StoredDigests(ISparseFile file) : IDigestMemory
{
    private readonly long _rootOffset = file.Length - TreeLayout.FamilyBytes;

    public byte* Memory { get; protected set; }

    public void Read(long offset, Span<byte> digests)
    {
        try
        {
            file.Read(offset, digests);
        }
        catch (IOException e)
        {
            throw Reject(e.Message);
        }
    }

    public abstract bool IsResident(long offset);

    public void Prefetch(long offset)
    {
        try
        {
            file.Read(offset, stackalloc byte[Digest.SizeBytes]);
        }
        catch (IOException)
        {
            // The replica's thread reads it again, and reports the error.
        }
    }

    public IOException Reject() => Reject("it is not what was saved");

    /// <summary>Like <see cref="IImageMemory.RemapToFile"/>, for the digests of the saved pages.</summary>
    /// <param name="pages">How many the state has.</param>
    public abstract IEnumerable<int> RemapToFile(PageSet saved, PageSet modified, long pages);

    public abstract void Dispose();

    /// <summary>Clears the root, so that the next start recomputes the digests.</summary>
    private StateFileException Reject(string problem)
    {
        file.Write(_rootOffset, new byte[Digest.SizeBytes]);
        return new StateFileException(
            $"state.digests is damaged: {problem}; start the replica again, and it recomputes them");
    }
}
