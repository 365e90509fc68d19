using BfsCore.FileProtocol;
using BfsReplica.Offline;
using BfsReplica.Succession;

namespace BfsTests.Rescue;

/// <summary>Which state a new cluster continues if one directory has another drive, with right digests.</summary>
public sealed class LyingDirectoryTests : IDisposable
{
    private readonly List<StoredDrive> _drives = [];
    private readonly ScratchSpace _scratch = new(Path.GetTempPath());

    public void Dispose()
    {
        _drives.ForEach(drive => drive.Dispose());
        _scratch.Dispose();
    }

    [Fact]
    public void Two_directories_that_agree_outvote_a_liar_that_is_named_first()
    {
        string liar = Stored("lie");
        using Survivors survivors = Open(liar, Stored("truth"), Stored("truth"));

        Assert.NotEqual(liar, survivors.Chosen.Options.Directory);
        Assert.NotNull(survivors.Confirmed);
        Assert.Contains($"the state in {liar} differs from that of 2 others, and is not used", survivors.Notes);
    }

    [Fact]
    public void Two_directories_that_differ_found_no_cluster() => Assert.Contains("too few directories are left",
        Assert.Throws<OfflineException>(() => Open(Stored("lie"), Stored("truth"))).Message);

    [Fact]
    public void A_directory_that_claims_a_later_batch_is_not_believed_against_two() => Assert.Contains("too far ahead",
        Assert.Throws<OfflineException>(() => Open(Stored("lie", batches: 9), Stored("truth"), Stored("truth")))
            .Message);

    private string Stored(string name, int batches = 1)
    {
        var drive = new StoredDrive();
        _drives.Add(drive);
        drive.Files.NewFile(FileHandle.Root, name);
        for (int batch = 1; batch < batches; batch++)
        {
            drive.Save();
        }
        return drive.SaveAndStop();
    }

    private Survivors Open(params string[] directories) =>
        new(new OfflineOptions(directories[0], _scratch) { Others = directories[1..], KeepsDigests = true }, new());
}
