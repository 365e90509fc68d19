using BfsSoak.Checking;

namespace BfsTests.Mounted.Soak;

/// <summary>The checker of the random programs finds what is wrong in a history, and accepts what is allowed.</summary>
public sealed class ProgramCheckerTests
{
    // Programs a/p and a/q share a mount. Each has the file open as descriptor 1.
    private const string Open = "a/p Opening r/f 1; a/q Opening r/f 1; b/p Opening r/f 1; c/p Opening r/f 1; ";
    private const string ALocks = "a/p Locking r/f 1 0 2 exclusive flock; a/p Locked r/f; ";
    private const string BLocks = "b/p Locking r/f 1 0 2 exclusive flock; b/p Locked r/f; ";
    private const string CLocks = "c/p Locking r/f 1 0 2 shared flock; c/p Locked r/f; ";
    private const string AWrites = "a/p Writing r/f 1 1 1 100 call; ";
    private const string BWrites = "b/p Writing r/f 1 1 1 200 call; ";
    private const string AUnlocks = "a/p Unlocking r/f unlock; ", BUnlocks = "b/p Unlocking r/f unlock; ";
    private const string ACloses = "a/p Flushed r/f 1 close; ";
    private const string BReopens = "b/p Opening r/f 2; ";
    private const string AHasWritten = Open + ALocks + AWrites + AUnlocks;
    private const string ALosesLock = Open + ALocks + "soak CutOff a; " + BLocks;
    private const string Appended = Open + "a/p Appending r/f 1 100; " + ACloses + "c/p Appending r/f 1 300; "
        + BReopens;

    private const string Named = "a/p Renaming r/n 100; a/p Renamed r/n; ";
    private const string Renamed = Named + "c/p Renaming r/n 300; c/p Renamed r/n; ";
    private const string BFinds = "b/p Opening r/n 1; b/p Found r/n 1 ";

    [Theory]
    [InlineData(Open + ALocks + BLocks, "a lock that a/p holds")]
    [InlineData(Open + CLocks + ALocks, "a lock that c/p holds")]
    [InlineData(Open + ALocks + "a/q Locking r/f 1 1 1 shared fcntl; a/q Locked r/f", "a lock that a/p holds")]
    [InlineData(Open + ALocks + "soak CutOff c; soak Full; soak Doomed c; " + BLocks, "a lock that a/p holds")]
    [InlineData("soak CutOff a; soak Calm; soak Round r; " + Open + ALocks + BLocks, "that a/p holds")]
    [InlineData(AHasWritten + BLocks + "b/p Got r/f 1 0 map 0 0", "block 1 is 0, but version 100 was written before")]
    [InlineData(AHasWritten + BLocks + BWrites + BUnlocks + CLocks + "c/p Got r/f 1 1 call 100", "version 200")]
    [InlineData(Open + ALocks + "b/p Locking r/f 1 0 2 shared flock; " + AWrites + AUnlocks
        + "b/p Locked r/f; b/p Got r/f 1 1 call 0", "before this lock")]
    [InlineData(AHasWritten + BLocks + "b/p Got r/f 1 1 call garbage", "is torn")]
    [InlineData(AHasWritten + "a/q Opening r/g 2; a/q Got r/f 1 1 call 0", "written on this mount")]
    [InlineData(Open + AWrites + "a/p Got r/f 1 1 call 0", "written on this mount")]
    [InlineData(Open + AWrites + ACloses + BReopens + "b/p Got r/f 2 0 size 0 0", "flushed before this open")]
    [InlineData(Open + AWrites + "a/p Flushed r/f 1 fsync; " + BReopens + "b/p Got r/f 2 1 call 0", "before this open")]
    [InlineData(Open + AWrites + "b/p Got r/f 1 0 call 100", "which nobody wrote there")]
    [InlineData(Open + "soak Rollback; " + AWrites + "b/p Got r/f 1 1 call of:r/g", "which nobody wrote there")]
    [InlineData(ALosesLock + AWrites + "c/p Got r/f 1 1 call 100", "written under a lost lock")]
    [InlineData(ALosesLock + BUnlocks + AWrites + AUnlocks + ALocks + "a/p Got r/f 1 1 call 100", "under a lost lock")]
    [InlineData(ALosesLock + AWrites + AUnlocks + ACloses, "close acknowledged a write under a lost lock")]
    [InlineData(Open + ALocks + AWrites + "soak CutOff a; " + BLocks + BWrites + BUnlocks + CLocks
        + "c/p Got r/f 1 1 call 100", "is 100, but version 200")]
    [InlineData(Appended + "b/p GotLog r/f 2 300", "a record is missing: version 100")]
    [InlineData(Appended + "b/p GotLog r/f 2 100 100", "record 100 is there twice")]
    [InlineData(Appended + "b/p GotLog r/f 2 0 100", "record 0 is there twice, or nobody appended it")]
    [InlineData(Appended + "b/p GotLog r/f 2 100 0", "record 0 is there twice, or nobody appended it")]
    [InlineData(Renamed + BFinds + "100", "its file is 100, but version 300")]
    [InlineData(Named + "c/p Renaming r/n 300; " + BFinds + "0", "its file is 0, but version 100")]
    [InlineData("c/p Renaming r/n 0; c/p Renamed r/n; " + Named + BFinds + "0", "its file is 0, but version 100")]
    [InlineData(Named + "c/p Renaming r/n 0; c/p Renamed r/n; " + BFinds + "100", "its file is 100, but version 0")]
    [InlineData(Named + BFinds + "100; b/p Found r/n 1 100+0", "an open file has changed")]
    [InlineData("b/p Failed r/n ESTALE open", "no fault allows this error: ESTALE open")]
    [InlineData("soak CutOff a; b/p Failed r/f EIO pwrite", "no fault allows")]
    [InlineData("soak CutOff b; b/p Failed r/f ENOSPC pwrite", "no fault allows")]
    [InlineData("soak Guest b; b/p Failed r/n EPERM link; a/p Failed r/n EPERM link", "no fault allows")]
    [InlineData("soak Full; b/p Failed r/f ENOENT open", "no fault allows")]
    [InlineData("soak Full; b/p Failed r/f EINTR unlock", "no fault allows")]
    [InlineData("soak CutOff b; b/p Failed r/f EROFS open", "no fault allows")]
    [InlineData("soak Rollback; b/p Failed r/f EIO fsync", "no fault allows")]
    [InlineData(Open + ALocks + "soak Rollback; " + BLocks, "a lock that a/p holds")]
    [InlineData(AHasWritten + "soak Rollback; " + BLocks + "b/p Got r/f 1 1 call 0", "before this lock")]
    [InlineData(Renamed + "soak Rollback; " + BFinds + "100", "its file is 100, but version 300")]
    public void A_wrong_history_fails_at_its_last_line(string history, string problem)
    {
        Finding?[] results = Check(history);
        Assert.All(results[..^1], Assert.Null);
        Assert.Contains(problem, results[^1]?.Problem, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(AHasWritten + BLocks + "b/p Got r/f 1 0 map 0 100")]
    [InlineData(Open + CLocks + "b/p Locking r/f 1 0 2 shared flock; b/p Locked r/f")]
    [InlineData(Open + ALocks + "b/p Locking r/f 1 2 1 exclusive fcntl; b/p Locked r/f")]
    [InlineData(Open + ALocks + "b/p Locking r/g 2 0 2 exclusive flock; b/p Locked r/g")]
    [InlineData(Open + "a/p Locking r/f 1 0 2 exclusive flock; " + BLocks + "a/p Denied r/f EINTR lock")]
    [InlineData(AHasWritten + "b/p Got r/f 1 1 call 0; b/p Got r/f 1 1 call garbage; b/p Got r/f 1 1 call 100")]
    [InlineData(AHasWritten + BReopens + "b/p Got r/f 2 1 call 0")]
    [InlineData(Open + AWrites + BReopens + ACloses + "b/p Got r/f 2 1 call 0")]
    [InlineData(Open + AWrites + ACloses + "a/q Got r/f 1 1 call 0")]
    [InlineData(Open + AWrites + "a/p Opening r/f 2; a/p Flushed r/f 2 close; " + BReopens + "b/p Got r/f 2 1 call 0")]
    [InlineData(ALosesLock + AWrites + "a/q Got r/f 1 1 call 100; a/p Failed r/f EIO fsync; b/p Got r/f 1 1 call 0")]
    [InlineData(Open + ALocks + "soak CutOff a; " + AWrites + BLocks + "b/p Got r/f 1 1 call 100")]
    [InlineData(Open + ALocks + "soak CutOff a; " + AWrites + AUnlocks + BLocks + "b/p Got r/f 1 1 call 0")]
    [InlineData(Open + "a/p Locking r/f 1 0 2 exclusive flock; soak CutOff a; " + BLocks + BWrites + BUnlocks + BLocks
        + "soak Calm; a/p Locked r/f; a/p Got r/f 1 1 call 0; " + BWrites + "b/p Flushed r/f 1 close")]
    [InlineData(Open + ALocks + AWrites + "soak Doomed a; " + BLocks + "b/p Got r/f 1 1 call 0")]
    [InlineData("soak Doomed a; soak Calm; soak Round r; a/p Failed r/f ENOTCONN open")]
    [InlineData(Open + ALocks + "soak Full; a/p Failed r/f ENOSPC pwrite; " + BLocks)]
    [InlineData(Appended + "b/p GotLog r/f 2 100; b/p Opening r/f 3; b/p GotLog r/f 3 300 100")]
    [InlineData(BFinds + "0; " + Renamed + BFinds + "300; " + Named + "b/p Found r/n 1 300")]
    [InlineData(Named + "b/p Opening r/n 1; c/p Renaming r/n 300; c/p Renamed r/n; b/p Found r/n 1 100")]
    [InlineData("c/p Renaming r/n 300; " + Named + "c/p Renamed r/n; " + BFinds + "100; " + BFinds + "300")]
    [InlineData(Named + "c/p Renaming r/n 0; " + BFinds + "0")]
    [InlineData("soak Doomed a; soak Round s; a/p Got r/f 1 0 call 7")]
    public void A_history_that_the_manual_allows_passes(string history) => Assert.All(Check(history), Assert.Null);

    [Fact]
    public void A_finding_names_the_write_that_was_read_the_one_that_was_due_and_why()
    {
        Finding found = Check(AHasWritten + BLocks + BWrites + BUnlocks + CLocks + "c/p Got r/f 1 1 call 100")[^1]!;
        Assert.Equal(["a/p Writing", "b/p Writing", "b/p Unlocking", "c/p Locked", "c/p Got"],
            found.Evidence.Select(entry => $"{entry.Actor} {entry.Step}"));
    }

    [Theory]
    [InlineData("a", true)]
    [InlineData("c", false)]
    public void Only_a_finding_that_involves_a_mount_that_was_cut_off_may_be_late(string cutOff, bool mayBeLate)
    {
        string history = $"soak CutOff {cutOff}; {Open}{AWrites}{ACloses}{BReopens}b/p Got r/f 2 1 call 0";
        Assert.Equal(mayBeLate, Check(history)[^1]!.MayBeLate);
    }

    [Theory]
    [InlineData("soak CutOff a; soak Calm; soak Doomed a", true)]
    [InlineData("soak CutOff a; soak Doomed b", false)]
    [InlineData("soak CutOff a; soak Doomed a; soak Round s", false)]
    public void Only_a_mount_that_is_cut_off_and_ends_in_one_round_may_hide_a_loss(string faults, bool mayHide)
    {
        var checker = new ProgramChecker();
        Check(Open + faults, checker);
        Assert.Equal(mayHide, checker.MayHideLoss);
    }

    private static Finding?[] Check(string history, ProgramChecker? checker = null)
    {
        checker ??= new ProgramChecker();
        return [.. $"soak Round r; {history}".Split("; ", StringSplitOptions.RemoveEmptyEntries)
            .Select(line => checker.Check(Entry.Parse("0 " + line)))];
    }
}
