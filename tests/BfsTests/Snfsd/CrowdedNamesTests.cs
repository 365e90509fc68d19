using BfsDrive.Protocol;
using BfsReplica.FileService.Diagnostics;

namespace BfsTests.Snfsd;

/// <summary>
/// Names crafted so that their keys share a prefix. The index grows as deep as that prefix, and must not allocate more
/// blocks than the space check allowed for, or every replica would crash at the same batch.
/// </summary>
public sealed class CrowdedNamesTests : IDisposable
{
    /// <summary>The first 24 bits of the keys are 0x9d375e.</summary>
    private static readonly string[] s_long =
        [.. new[] { "0000000", "8d2e400", "o9moe00", "bmpqg00", "ny27110", "3qmlq10", "jm65z10", "9j0v020", "q41w220",
        "cvia320", "nyprb20", "phqdo20", "pt4vs20", "ykqqx20", "36q1630", "edf8k30", "lwdr040" }.Select(end =>
            new string('a', 248) + end)];

    /// <summary>The key of each begins like those above, with one bit more than the one before.</summary>
    private static readonly string[] s_short = ["2", "7", "0", "1", "g", "d3", "71", "a6", "c3", "r6", "sq", "yq3",
        "1nj", "vd2", "dm0", "5oj0", "wxl", "99lh", "k3o3", "jmo8"];

    private readonly TestVolume _volume = new();

    public void Dispose() => _volume.Dispose();

    [Fact]
    public void The_test_s_names_have_the_intended_hash_prefixes()
    {
        Assert.All(s_long, n => Assert.Equal(0x9d375eUL, KeyOf(n) >> 38));
        Assert.Equal(Enumerable.Range(0, 20),
            s_short.Select(n => System.Numerics.BitOperations.LeadingZeroCount((KeyOf(n) >> 38) ^ 0x9d375e) - 40));

        static ulong KeyOf(string name) => NameHash.KeyOf(TestVolume.Bytes(name));
    }

    [Fact]
    public void Names_whose_hashes_diverge_late_take_few_blocks()
    {
        FileHandle directory = _volume.NewDirectory(FileHandle.Root, "d");
        ulong before = _volume.Free().BlocksFree;
        Array.ForEach(s_long, n => _volume.NewFile(directory, n));
        Assert.InRange(before - _volume.Free().BlocksFree, 4UL, 6UL);
        Check(directory, s_long);
    }

    /// <summary>Each short name leaves the leaf alone, and makes too little room.</summary>
    [Fact]
    public void Names_whose_hashes_diverge_one_by_one_take_no_more_blocks_than_were_checked()
    {
        FileHandle directory = _volume.NewDirectory(FileHandle.Root, "d");
        string[] names = [.. s_long[..14], .. s_short];
        Array.ForEach(names, n => _volume.NewFile(directory, n));
        ulong before = _volume.Free().BlocksFree;
        _volume.NewFile(directory, s_long[14]);
        Assert.InRange(before - _volume.Free().BlocksFree, 15UL,
            (ulong)BfsReplica.FileService.Storage.Directory.MaxNewBlocks);
        Check(directory, [.. names, s_long[14]]);
    }

    [Fact]
    public void Crowded_names_are_refused_or_created_on_a_nearly_full_drive()
    {
        FileHandle directory = _volume.NewDirectory(FileHandle.Root, "d");
        string[] names = [.. s_long[..14], .. s_short];
        Array.ForEach(names, n => _volume.NewFile(directory, n));
        FileHandle filler = _volume.NewFile(FileHandle.Root, "filler");
        byte[] block = [.. Enumerable.Repeat((byte)1, 4096)];
        for (ulong i = 0; _volume.Write(filler, i * 4096, block).Status == Errno.Ok; i++)
        {
        }
        Errno status = Errno.ENOSPC;
        // The drive is emptied block by block: whenever the space check passes, the name must fit.
        for (ulong size = _volume.GetAttr(filler).Attributes().SizeBytes; status == Errno.ENOSPC; size -= 4096)
        {
            _volume.SetAttr(filler, SetAttrMask.Size, size: size - 4096);
            status = _volume.Create(directory, s_long[14]).Status;
        }
        Assert.Equal(Errno.Ok, status);
        Check(directory, [.. names, s_long[14]]);
    }

    private void Check(FileHandle directory, string[] names)
    {
        Assert.Equal(names.Order(StringComparer.Ordinal), _volume.ListAll(directory).Select(e => e.Name)
            .Where(n => n is not ("." or "..")).Order(StringComparer.Ordinal));
        Assert.Empty(ConsistencyCheck.Run(_volume.Service));
        Array.ForEach(names, n => Assert.Equal(Errno.Ok, _volume.Unlink(directory, n).Status));
        Assert.Empty(ConsistencyCheck.Run(_volume.Service));
    }
}
