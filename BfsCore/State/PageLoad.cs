using System.Numerics;

namespace BfsCore.State;

/// <summary>
/// Reads some pages of a family from the image, which brings them into the page cache, and hashes them. It touches
/// nothing but the files and itself, so it may run on any thread.
/// </summary>
/// <param name="saves">How many saves had ended when it began.</param>
/// <param name="prefetchDigests">Null if the family's digests are in memory.</param>
internal sealed class PageLoad(IPageMemory image, long family, ulong pages, long saves, Action? prefetchDigests)
{
    public const int BufferBytes = TreeLayout.Fanout * PageMemory.PageBytes;

    private readonly Digest[] _digests = new Digest[TreeLayout.Fanout];

    public long Family => family;

    public ulong Pages => pages;

    public long Saves => saves;

    public ulong Unreadable { get; private set; }

    /// <summary>The replica's thread has taken the result.</summary>
    public bool HasEnded { get; set; }

    public Digest DigestOf(long page) => _digests[page % TreeLayout.Fanout];

    /// <param name="buffer">Of <see cref="BufferBytes"/>.</param>
    public void Run(Span<byte> buffer)
    {
        prefetchDigests?.Invoke();
        for (ulong rest = pages; rest != 0;)
        {
            int first = BitOperations.TrailingZeroCount(rest);
            int count = BitOperations.TrailingZeroCount(~(rest >> first));
            Read(first, count, buffer);
            rest &= ~FamilyMask.Of(first, count);
        }
    }

    private void Read(int first, int count, Span<byte> buffer)
    {
        Span<byte> content = buffer[..(count * PageMemory.PageBytes)];
        if (image.TryRead((family * TreeLayout.Fanout) + first, content))
        {
            PageDigests.Of(content, _digests.AsSpan(first, count));
        }
        else if (count == 1)
        {
            Unreadable |= FamilyMask.Of(first);
        }
        else
        {
            for (int i = first; i < first + count; i++)
            {
                Read(i, 1, buffer);
            }
        }
    }
}

/// <summary>Runs loads in the background, and begins them in the order given.</summary>
internal interface IPageReaders
{
    /// <param name="ended">Called on the replica's thread, which then ticks the engine.</param>
    void Start(PageLoad load, Action<PageLoad> ended);
}
