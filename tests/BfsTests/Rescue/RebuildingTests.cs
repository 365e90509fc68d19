using System.Security.Cryptography;
using System.Text.Json;
using BfsCore.Storage.Image;
using BfsDrive.Protocol;
using BfsReplica.Commands;
using BfsReplica.Offline;

namespace BfsTests.Rescue;

/// <summary>A directory whose image a state transfer has replaced in part.</summary>
public sealed class RebuildingTests : IDisposable
{
    private readonly StoredDrive _drive = new();

    public RebuildingTests()
    {
        // The pages that have arrived are no file system yet.
        _drive.Files.NewFile(FileHandle.Root, "file");
        _drive.Files.Pages.Window(0, 4096).ClearPage(0);
        _drive.Save();
    }

    public void Dispose() => _drive.Dispose();

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_check_finds_no_damage_and_no_checkpoint_and_a_rescue_refuses(bool isRunning)
    {
        MarkPartial(stops: !isRunning);

        JsonElement json = Rescued.Json(Rescued.Check(_drive.Replica));
        Assert.Equal(["True", "False", "True", $"{isRunning}", "", "", "", ""],
            "rebuilding damaged incomplete running batch imageBatch checkpoint digest".Split(' ')
                .Select(name => $"{json.GetProperty(name)}"));
        Assert.Equal(!isRunning, json.GetProperty("pagesVerified").GetInt64() > 0);
        Assert.EndsWith("rescue from another replica's directory",
            Assert.Throws<OfflineException>(() => new Rescued(_drive.Replica)).Message);
    }

    [Fact]
    public void A_check_exits_with_4()
    {
        MarkPartial(stops: true);
        Assert.Matches("state +being rebuilt\n(.*\n)*.*That is no damage.*\n4\n$",
            Shell.Run(_drive.Root, $"'{ClusterFixture.Program}' fsck replica || echo $?"));
    }

    [Fact]
    public void A_page_that_fails_its_digest_is_still_damage()
    {
        MarkPartial(stops: true);
        _drive.Damage(_drive.Volume.InodeAt(1));
        Report report = Rescued.Check(_drive.Replica);
        Assert.Equal((true, true, 1), (report.IsRebuilding, report.IsDamaged, report.DamagedPageCount));
    }

    [Fact]
    public void An_image_is_partial_even_if_only_the_journal_says_so()
    {
        const int formatAt = 8, checksumAt = 112;
        const byte partialFormat = 3;
        string metaPath = Path.Combine(_drive.Replica, "state.meta");
        string journalPath = Path.Combine(_drive.Replica, "state.journal");
        byte[] meta = File.ReadAllBytes(metaPath);
        _drive.Files.Pages.Window(0, 1).Modify(0, 1)[0] = 1;
        _drive.Save(ends: false);
        _drive.Stop();
        File.WriteAllBytes(metaPath, meta);
        byte[] journal = File.ReadAllBytes(journalPath);
        journal[formatAt] = partialFormat;
        SHA256.HashData(journal.AsSpan(0, checksumAt)).CopyTo(journal, checksumAt);
        File.WriteAllBytes(journalPath, journal);

        Report report = Rescued.Check(_drive.Replica);
        Assert.Equal((true, false), (report.IsRebuilding, report.IsDamaged));
        Assert.Throws<OfflineException>(() => new Rescued(_drive.Replica));
        Assert.True(new StateFiles(_drive.Replica).IsPartial);
    }

    private void MarkPartial(bool stops)
    {
        if (stops)
        {
            _drive.Stop();
        }
        string path = Path.Combine(_drive.Replica, "state.meta");
        File.WriteAllBytes(path, (StateMeta.Decode(File.ReadAllBytes(path))!.Value with { IsPartial = true }).Encode());
    }
}
