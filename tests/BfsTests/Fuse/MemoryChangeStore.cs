using BfsClient.Mount.WriteBack;

namespace BfsTests.Fuse;

/// <summary>Keeps saved changes in the form of their file.</summary>
internal sealed class MemoryChangeStore : IChangeStore
{
    public byte[] Content { get; private set; } = SavedChanges.None.Encode();

    public SavedChanges Earlier => SavedChanges.Parse(Content);

    public void Write(SavedChanges changes) => Content = changes.Encode();
}
