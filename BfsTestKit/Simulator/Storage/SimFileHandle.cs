using BfsCore.Platform;
using BfsCore.State;
using BfsCore.Storage;

namespace BfsSim.Storage;

/// <summary>A simulated file that a process has open. Its mappings are copies of the pages in use.</summary>
internal sealed unsafe class SimFileHandle(SimProcess process, SimFile file) : ISparseFile
{
    private const int PageBytes = SimFile.PageBytes;

    public long Length => file.Length;

    public void Resize(long bytes) => Changing().Resize(bytes);

    public void Reserve(long bytes) => Changing().Reserve(bytes);

    public void Write(long offset, ReadOnlySpan<byte> bytes) => Changing().Write(offset, bytes);

    public void Punch(long offset, long length) => Changing().Punch(offset, length);

    public void Sync() => process.Sync(file);

    public int ReadSome(long offset, Span<byte> bytes) => file.Read(offset, bytes);

    public void Read(long offset, Span<byte> bytes)
    {
        if (file.Read(offset, bytes) < bytes.Length)
        {
            throw new IOException($"cannot read {bytes.Length} bytes at {offset}");
        }
    }

    public bool TryNextData(long from, out long start, out long end) => file.TryNextData(from, out start, out end);

    public IImageMemory MapImage() => new Image(this, file, process);

    public StoredDigests MapDigests() => new Digests(this, Load(file), process);

    public void Dispose()
    {
    }

    private SimFile Changing()
    {
        process.BeforeChange();
        return file;
    }

    private static SparseMemory Load(SimFile file)
    {
        var memory = new SparseMemory(file.Length + PageBytes);
        foreach (long page in file.UsedPages)
        {
            file.PageAt(page).CopyTo(PageOf(memory, page));
        }
        return memory;
    }

    private static Span<byte> PageOf(SparseMemory memory, long page) =>
        new(memory.Start + (page * PageBytes), PageBytes);

    private sealed class Image(SimFileHandle handle, SimFile file, SimProcess process) : IImageMemory
    {
        /// <summary>As if pages were large, so that the replica runs between the steps of a small save too.</summary>
        private const int PageCost = 64;

        private readonly SparseMemory _memory = Load(file);
        private readonly HashSet<long> _replaced = [];

        public byte* Memory => _memory.Start;

        public bool ShowsFile(long page) => !_replaced.Contains(page);

        public ulong FindResident(long firstPage, int count) => process.DrawResident();

        public bool TryRead(long firstPage, Span<byte> content)
        {
            try
            {
                handle.Read(firstPage * PageBytes, content);
                return true;
            }
            catch (IOException)
            {
                return false;
            }
        }

        public void ReplaceUnreadable(long page)
        {
            PageOf(_memory, page).Clear();
            _replaced.Add(page);
        }

        /// <summary>As with a real mapping, the process continues with the file's content, right or wrong.</summary>
        public IEnumerable<int> RemapToFile(PageSet saved, PageSet modified, Func<long, bool> isHole)
        {
            for (long page = saved.Next(0); page >= 0; page = saved.Next(page + 1))
            {
                if (!modified.Contains(page))
                {
                    file.PageAt(page).CopyTo(PageOf(_memory, page));
                    _replaced.Remove(page);
                }
                yield return PageCost;
            }
        }

        public void BeforeModifying(long page, PageSet modified, PageSet saving)
        {
        }

        public void ExpectRandomAccess()
        {
        }

        public void ExpectHoleFrom(long page)
        {
        }

        public void Dispose() => _memory.Dispose();
    }

    private sealed class Digests : StoredDigests
    {
        private readonly SparseMemory _memory;
        private readonly SimProcess _process;

        public Digests(ISparseFile file, SparseMemory memory, SimProcess process)
            : base(file)
        {
            (_memory, _process) = (memory, process);
            Memory = memory.Start;
        }

        public override bool IsResident(long offset) => (_process.DrawResident() & 1) != 0;

        /// <summary>A real mapping also retains its private copies until there are many.</summary>
        public override IEnumerable<int> RemapToFile(PageSet saved, PageSet modified, long pages) => [];

        public override void Dispose() => _memory.Dispose();
    }
}
