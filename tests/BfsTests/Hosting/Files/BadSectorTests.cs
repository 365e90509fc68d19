using BfsCore;
using BfsCore.State;
using BfsCore.Storage;
using BfsCore.Storage.Image;

namespace BfsTests.Hosting.Files;

/// <summary>A bad sector in unused or recomputable parts of a state does not keep it from opening.</summary>
public sealed class BadSectorTests : IDisposable
{
    private const int PageBytes = PagedState.PageBytes;
    private const long Pages = 300;
    private const long SizeBytes = Pages * PageBytes;

    private readonly TempDirectory _directory = new();

    public BadSectorTests()
    {
        using StateFile file = StateFile.Open(_directory.Path, SizeBytes);
        Checkpoint(file, 1);
        file.Save(new SeqNum(1));
    }

    public void Dispose() => _directory.Dispose();

    [Fact]
    public void Unused_space_that_cannot_be_read_is_punched()
    {
        const long Unused = 200 * PageBytes;
        using (var image = new LongFile(_directory.File("state.image")))
        {
            image.Write(Unused, [1]);
        }

        AssertOpens(checkpoint: 1, StatePart.Image, Unused);
    }

    [Fact]
    public void Digests_whose_root_cannot_be_read_are_rebuilt() =>
        AssertOpens(checkpoint: 1, StatePart.Digests, new TreeLayout(Pages).OffsetOf(0, 0));

    [Fact]
    public void A_journal_is_replayed_although_the_digests_cannot_be_read()
    {
        using (StateFile file = StateFile.Open(_directory.Path, SizeBytes))
        {
            // Until the last step, the journal stays valid.
            Checkpoint(file, 2);
            file.BeginSave(new SeqNum(2));
            file.RunSave();
        }

        AssertOpens(checkpoint: 2, StatePart.Digests, offset: 0);
    }

    private static void Checkpoint(StateFile file, byte number)
    {
        file.State.Modify(0, 10 * PageBytes).Fill(number);
        file.State.TakeCheckpoint(new SeqNum(number));
    }

    private void AssertOpens(byte checkpoint, StatePart part, long offset)
    {
        using var disk = new BadSectorDisk(_directory.Path, part, offset / PageBytes * PageBytes);
        using StateFile file = StateFile.Open(disk, SizeBytes);

        Assert.Equal((StateFileStatus.UncleanStop, checkpoint), (file.Status, file.SavedCheckpoint.Value));
        Assert.True(file.State.Compare(0, Pages));
        Assert.Equal(checkpoint, file.State.Read(0, 1)[0]);
        Assert.False(disk.IsBad);
    }

    /// <summary>One page can be neither read nor partly changed, until it is overwritten or freed as a whole.</summary>
    private sealed class BadSectorDisk(string directory, StatePart badPart, long badOffset) : IStateDisk
    {
        private readonly StateDisk _inner = new(SystemStorage.Instance, directory);

        public bool IsBad { get; private set; } = true;

        public void Read(StatePart part, long offset, Span<byte> bytes)
        {
            FailIfBad(part, offset, bytes.Length);
            _inner.Read(part, offset, bytes);
        }

        public void Write(StatePart part, long offset, ReadOnlySpan<byte> bytes)
        {
            Change(part, offset, bytes.Length);
            _inner.Write(part, offset, bytes);
        }

        public void Punch(StatePart part, long offset, long length)
        {
            Change(part, offset, length);
            _inner.Punch(part, offset, length);
        }

        public void Resize(StatePart part, long bytes)
        {
            IsBad &= part != badPart || bytes > badOffset;
            _inner.Resize(part, bytes);
        }

        public long Length(StatePart part) => _inner.Length(part);

        public void Reserve(StatePart part, long bytes) => _inner.Reserve(part, bytes);

        public void Sync(StatePart part) => _inner.Sync(part);

        public bool TryNextData(StatePart part, long from, out long start, out long end) =>
            _inner.TryNextData(part, from, out start, out end);

        public byte[] ReadMeta() => _inner.ReadMeta();

        public void ReplaceMeta(ReadOnlySpan<byte> meta) => _inner.ReplaceMeta(meta);

        public IImageMemory MapImage() => _inner.MapImage();

        public StoredDigests MapDigests() => _inner.MapDigests();

        public void Dispose() => _inner.Dispose();

        private void Change(StatePart part, long offset, long length)
        {
            IsBad &= part != badPart || offset > badOffset || offset + length < badOffset + PageBytes;
            FailIfBad(part, offset, length);
        }

        private void FailIfBad(StatePart part, long offset, long length)
        {
            if (IsBad && part == badPart && offset < badOffset + PageBytes && offset + length > badOffset)
            {
                throw new IOException("Input/output error", 5);
            }
        }
    }
}
