using BfsCore.Platform;
using BfsCore.State;

namespace BfsTests.State;

/// <summary>The digests of a <see cref="SlowImage"/>, which can leave the page cache too.</summary>
internal sealed unsafe class SlowDigests(long pages) : IDigestMemory
{
    private readonly SparseMemory _memory = new(new TreeLayout(pages).SizeBytes);

    public bool AreEvicted { get; set; }

    public byte* Memory => _memory.Start;

    public void Read(long offset, Span<byte> digests) =>
        new Span<byte>(Memory + offset, digests.Length).CopyTo(digests);

    public bool IsResident(long offset) => !AreEvicted;

    public void Prefetch(long offset) => AreEvicted = false;

    public IOException Reject() => new("the digests are damaged");

    public void Dispose() => _memory.Dispose();
}
