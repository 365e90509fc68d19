using BfsCore;
using BfsCore.Hosting;
using BfsDrive.Protocol;
using BfsReplica.Commands;
using BfsReplica.Offline;
using BfsReplica.Succession;

namespace BfsTests.Rescue;

/// <summary>Which state a new cluster continues, among directories that lie, lag, are damaged or are copies.</summary>
public sealed class StateChoiceTests : IDisposable
{
    private const int Replicas = 4;
    private const long Seal = 1_000_000_000;

    private readonly List<StoredDrive> _drives = [];
    private readonly ScratchSpace _scratch = new(Path.GetTempPath());
    private Survivors? _survivors;

    public void Dispose()
    {
        _survivors?.Dispose();
        _drives.ForEach(drive => drive.Dispose());
        _scratch.Dispose();
    }

    [Fact]
    public void Two_directories_that_agree_outvote_a_liar_that_is_named_first()
    {
        string liar = Stored(0, "lie");
        StateChoice choice = Choose(liar, Stored(1), Stored(2));

        Assert.NotEqual(liar, choice.Chosen.Directory);
        Assert.NotNull(choice.Confirmed);
        Assert.Null(choice.Refusal(acceptsLoss: false));
        Assert.Equal($"{liar}: batch 1; its state differs from the chosen one, and is not used", Listing(choice)[0]);
    }

    [Fact]
    public void Two_directories_that_differ_found_no_cluster() => Assert.Contains("too few directories are left",
        Choose(Stored(0, "lie"), Stored(1)).Refusal(acceptsLoss: true));

    [Fact]
    public void A_copy_of_a_liar_is_no_second_witness()
    {
        StateChoice choice = Choose(Stored(0, "lie"), Stored(0, "lie"), Stored(1));

        Assert.Null(choice.Confirmed);
        Assert.Contains("too few directories are left", choice.Refusal(acceptsLoss: true));
        Assert.EndsWith("both count as one witness", Listing(choice)[1]);
    }

    [Fact]
    public void A_copy_that_does_not_show_its_replica_is_no_second_witness()
    {
        string copy = Stored(0, "lie");
        File.Delete(Path.Combine(copy, "stable.store"));
        StateChoice choice = Choose(Stored(0, "lie"), copy, Stored(1));

        Assert.Null(choice.Confirmed);
        Assert.EndsWith("both count as one witness", Listing(choice)[1]);
    }

    [Fact]
    public void A_directory_that_does_not_show_its_replica_hides_no_witness()
    {
        string unknown = Stored(0);
        File.Delete(Path.Combine(unknown, "stable.store"));

        Assert.NotNull(Choose(unknown, Stored(1), Stored(2)).Confirmed);
    }

    /// <summary>The cluster was restored from an earlier backup, and has run on.</summary>
    [Fact]
    public void A_state_of_a_later_time_with_fewer_batches_is_not_passed_over_without_force()
    {
        string later = Stored(0, "other", timeNanos: 2 * Seal);
        StateChoice choice =
            Choose(later, Stored(1, batches: 9, timeNanos: Seal), Stored(2, batches: 9, timeNanos: Seal));

        Assert.StartsWith($"{later} has a later moment", choice.Refusal(acceptsLoss: false));
        Assert.Null(choice.Refusal(acceptsLoss: true));
        Assert.Contains(SuccessionText.Describe(choice), line => line.StartsWith($"warning: {later} has the drive"));
    }

    [Theory]
    [InlineData(0)]
    [InlineData(Seal)]
    public void A_later_state_is_neither_believed_against_two_nor_passed_over_without_force(long sealOfOthers)
    {
        string later = Stored(0, "other", batches: 9);
        StateChoice choice = Choose(later, Stored(1, sealedNanos: sealOfOthers), Stored(2, sealedNanos: sealOfOthers));

        Assert.Contains("too far ahead", choice.Refusal(acceptsLoss: false));
        Assert.Null(choice.Refusal(acceptsLoss: true));
        Assert.NotEqual(later, choice.Chosen.Directory);
        Assert.Contains(SuccessionText.Describe(choice), line => line.StartsWith($"warning: {later} reaches batch 9"));
        Assert.DoesNotContain(SuccessionText.Describe(choice), line => line.Contains("no later change"));
    }

    [Fact]
    public void Later_batches_under_the_same_seal_are_no_loss()
    {
        StateChoice choice = Choose(Stored(0, batches: 9, sealedNanos: Seal), Stored(1, sealedNanos: Seal),
            Stored(2, sealedNanos: Seal));

        Assert.Equal(choice.Confirmed, choice.Chosen.Seq);
        Assert.Null(choice.Refusal(acceptsLoss: false));
    }

    [Theory]
    [InlineData("printf x | dd of=state.image bs=1 seek=100 conv=notrunc", "Its state is damaged")]
    [InlineData("rm state.image", "It lacks the state")]
    public void A_later_state_that_cannot_be_used_is_not_passed_over_without_force(string script, string reason)
    {
        string later = Stored(0, batches: 9);
        Shell.Run(later, script);

        Assert.StartsWith($"{later} reaches batch 9, but the new cluster would continue from batch 1. {reason}",
            Choose(later, Stored(1)).Refusal(acceptsLoss: false));
    }

    private string Stored(int replica, string name = "truth", int batches = 1, long sealedNanos = 0,
        long timeNanos = 0)
    {
        var drive = new StoredDrive { TimeNanos = timeNanos };
        _drives.Add(drive);
        drive.Files.NewFile(FileHandle.Root, name);
        drive.Volume.ChangeSuper().SealedNanos = sealedNanos;
        for (int batch = 1; batch < batches; batch++)
        {
            drive.Save();
        }
        var store = new FileStableStore(Path.Combine(drive.SaveAndStop(), "stable.store"), Replicas);
        foreach (int other in Enumerable.Range(0, Replicas).Where(id => id != replica))
        {
            store.SaveCounter(other, 1);
        }
        store.SaveView(new View(0));
        return drive.Replica;
    }

    private StateChoice Choose(params string[] directories)
    {
        var options = new OfflineOptions(directories[0], _scratch) { Others = directories[1..], KeepsDigests = true };
        _survivors = new Survivors(options, new Progress());
        return new StateChoice(_survivors.All);
    }

    private string[] Listing(StateChoice choice) => [.. SuccessionText.List(_survivors!.All, choice)];
}
