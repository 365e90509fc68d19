using BfsSoak.Checking;

namespace BfsTests.Mounted.Soak;

/// <summary>The soak's checker finds what is wrong in a history, and accepts what the manual allows.</summary>
public sealed class CheckerTests
{
    private const string Synced = "a/w Write a/append-1 0 2 1; a/w Synced a/append-1 5; ";
    private const string Open = "b/read Open a/append-1; ";
    private const string Read = Open + "b/read Read a/append-1 ";
    private const string Overwritten = "a/w Write a/overwrite-1 0 2 1; a/w Synced a/overwrite-1 5; "
        + "a/w Write a/overwrite-1 1 1 2; ";

    private const string ReadOverwritten = "b/read Open a/overwrite-1; b/read Read a/overwrite-1 ";
    private const string Replaced = "a/w Write a/replace-1 0 2 1; a/w Synced a/replace-1 5; "
        + "a/w Write a/replace-1 0 2 2; b/read Open a/replace-1; b/read Read a/replace-1 ";

    private const string Revoked = "soak Doomed a; soak Revoked a; a/w Write a/append-1 2 1 2; ";

    private const string Copied = "soak Copying s; soak Copied s; ";
    private const string OpenCopy = "b/read Open s:a/append-1; ";
    private const string ReadCopy = OpenCopy + "b/read Read s:a/append-1 ";
    private const string Truncated = "a/w Write a/large-1 0 3 1; a/w Synced a/large-1 5; "
        + "a/w Truncate a/large-1 2 7 2; ";
    private const string SyncedLarge = "a/w Synced a/large-1 5; ";
    private const string ReadLarge = "b/read Open a/large-1; b/read Read a/large-1 ";
    private const string Appended = "a/w Write a/append-1 2 1 2; ";

    [Theory]
    [InlineData(Synced + Copied + "a/w Remove a/append-1; " + ReadCopy + "missing", "is missing")]
    [InlineData(Synced + Copied + "soak Rollback; " + ReadCopy + "0 1", "it has 1 blocks")]
    [InlineData(Synced + Copied + Appended + ReadCopy + "0 1 1 2", "written after the copy")]
    [InlineData(Synced + Appended + Copied + ReadCopy + "0 1 1; " + ReadCopy + "0 1 1 2", "has changed since")]
    [InlineData(Synced + Copied + OpenCopy + "b/read Error s:a/append-1 ESTALE read", "no fault allows")]
    [InlineData(Synced + Read + "missing", "is missing")]
    [InlineData(Synced + Read + "0 1", "it has 1 blocks")]
    [InlineData(Synced + Read + "0 0 1", "block 0 is a hole")]
    [InlineData(Synced + "soak Rollback; " + Read + "0 1 0", "block 1 is a hole")]
    [InlineData(Synced + Read + "0 1 1 of:b/append-7", "not this file's: of:b/append-7")]
    [InlineData(Synced + Read + "0 1 garbage", "not this file's")]
    [InlineData(Synced + Read + "0 1 1 9", "nobody wrote")]
    [InlineData(Synced + Read + "0 1 1@", "another offset")]
    [InlineData(Overwritten + ReadOverwritten + "0 2 2", "another offset")]
    [InlineData(Overwritten + "a/w Synced a/overwrite-1 5; " + ReadOverwritten + "0 1 1", "acknowledged version 2")]
    [InlineData(Overwritten + "b/read Open a/overwrite-1; soak Full; b/read Error a/overwrite-1 ENOSPC read; "
        + "a/w Synced a/overwrite-1 5; " + ReadOverwritten + "0 1 1", "acknowledged version 2")]
    [InlineData(Truncated + ReadLarge + "0 1", "it has 1 blocks")]
    [InlineData(Truncated + ReadLarge + "0 1 0 0", "block 1 is a hole")]
    [InlineData(Truncated + SyncedLarge + ReadLarge + "0 1 1 1", "acknowledged version 2")]
    [InlineData(Truncated + "a/w Write a/large-1 2 1 3; " + SyncedLarge + ReadLarge + "0 1 1", "it has 2 blocks")]
    [InlineData("a/w Write a/large-1 0 2 1; " + SyncedLarge + Copied + "a/w Truncate a/large-1 1 8 2; "
        + "b/read Open s:a/large-1; b/read Read s:a/large-1 0 1", "it has 1 blocks")]
    [InlineData(Replaced + "0 2 1", "not one whole version")]
    [InlineData(Synced + Revoked + Read + "0 1 1 2", "a revoked client wrote")]
    [InlineData(Synced + Revoked + "a/w Synced a/append-1 5", "a write of a revoked client")]
    [InlineData("soak Revoked b; " + Synced + Read + "0 1 1", "after this reader's client was revoked")]
    [InlineData("soak Mounted a 65534; " + Synced + Read + "0 1 1", "belongs to user 0")]
    [InlineData(Synced + "a/w Dated a/append-1 7200", "7200 s from the clock")]
    [InlineData("soak Skew; soak Calm; " + Synced + "a/w Dated a/append-1 -7200", "-7200 s from the clock")]
    [InlineData(Synced + "a/w Error a/append-1 EIO fsync", "no fault allows")]
    [InlineData("soak Full; soak Calm; " + Synced + "a/w Error a/append-1 EIO fsync", "no fault allows")]
    [InlineData(Synced + "soak Rollback; a/w Error a/append-1 EIO fsync", "no fault allows")]
    [InlineData(Synced + "soak Rollback; a/w Error a/append-1 ESTALE write", "no fault allows")]
    [InlineData(Synced + "soak CutOff a; a/w Error a/append-1 EROFS write", "no fault allows")]
    [InlineData("a/p Open round-1; soak Rollback; a/p Error round-1 FAILED git", "no fault allows")]
    [InlineData("a/w Write a/append-1 0 2 1; soak Doomed a; " + Read + "0 0 1", "is written in order")]
    [InlineData(Synced + Appended + "a/w Write a/append-1 3 1 3; " + Read + "0 1 1 3@", "another offset")]
    [InlineData("soak Rollback; soak CutOff b; log Overtaken a conflict", "it was not away")]
    [InlineData("soak Mounted a.1 0; soak CutOff a; soak Calm; soak Calm; log Overtaken a conflict", "was not away")]
    [InlineData(Synced + "soak Full; a/w Error a/append-1 EIO write", "no fault allows")]
    [InlineData(Synced + "soak Doomed b; a/w Error a/append-1 EACCES write", "no fault allows")]
    [InlineData(Synced + Open + "b/read Error a/append-1 ESTALE read", "no fault allows")]
    [InlineData("soak Full; soak Calm; a/p Open round-1; a/p Error round-1 FAILED git", "no fault allows")]
    [InlineData("soak Rollback; s Diverged replica-1; soak Calm; s Diverged replica-1", "has diverged")]
    [InlineData("s Checkpoint replica-0 128 aa; s Checkpoint replica-1 128 bb", "differs from that of replica-0")]
    [InlineData(Overwritten + "soak Quiet; " + ReadOverwritten + "0 1 2; "
        + "c/read Open a/overwrite-1; c/read Read a/overwrite-1 0 1 1", "mount b read something else")]
    public void A_wrong_history_fails_at_its_last_line(string history, string problem)
    {
        string?[] results = Check(history);
        Assert.All(results[..^1], Assert.Null);
        Assert.Contains(problem, results[^1], StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(Synced + Copied + Appended + "a/w Synced a/append-1 5; " + ReadCopy + "0 1 1")]
    [InlineData(Synced + "soak Copying s; " + Appended + "soak Copied s; " + ReadCopy + "0 1 1 2")]
    [InlineData(Synced + "soak Copying s; a/w Remove a/append-1; soak Copied s; " + ReadCopy + "missing")]
    [InlineData(Synced + Copied + ReadCopy + "0 1 1; soak Discarding s; " + ReadCopy + "missing")]
    [InlineData(Synced + Copied + OpenCopy + "soak Discarding s; b/read Error s:a/append-1 ESTALE read")]
    [InlineData(Synced + Read + "0 1 1")]
    [InlineData("a/w Write a/append-1 0 2 1; " + Read + "missing; " + Read + "0; " + Read + "0 1")]
    [InlineData("a/w Write a/append-1 0 2 1; soak Full; " + Read + "0 0 1")]
    [InlineData("a/w Write a/append-1 0 2 1; " + Open + "a/w Synced a/append-1 5; b/read Read a/append-1 missing")]
    [InlineData(Synced + Open + "a/w Remove a/append-1; b/read Read a/append-1 missing")]
    [InlineData(Synced + "soak Full; " + Appended + "a/w Write a/append-1 3 1 3; " + Read + "0 1 1 3@")]
    [InlineData(Overwritten + ReadOverwritten + "0 1 1; " + ReadOverwritten + "0 1 2")]
    [InlineData(Overwritten + "soak Full; a/w Error a/overwrite-1 EIO fsync; a/w Write a/overwrite-1 0 1 3; "
        + "a/w Synced a/overwrite-1 5; " + ReadOverwritten + "0 3 1")]
    [InlineData(Truncated + ReadLarge + "0 1 1 1; " + ReadLarge + "0 1 1; " + SyncedLarge + ReadLarge + "0 1 1")]
    [InlineData(Truncated + "a/w Write a/large-1 3 1 3; " + SyncedLarge + ReadLarge + "0 1 1 0 3")]
    [InlineData(Replaced + "0 1 1")]
    [InlineData(Replaced + "0 2 2")]
    [InlineData(Synced + Revoked + "a/w Error a/append-1 EACCES fsync; " + Read + "0 1 1")]
    [InlineData("soak Mounted a.1 0; soak CutOff a; soak Calm; log Overtaken a conflict")]
    [InlineData("soak Mounted a.1 0; soak Doomed a.1; soak Calm; soak Calm; log Overtaken a conflict")]
    [InlineData(Synced + "soak Full; a/w Error a/append-1 ENOSPC write")]
    [InlineData("a/p Open round-1; soak Full; soak Calm; a/p Error round-1 FAILED git")]
    [InlineData("soak Skew; " + Synced + "soak Calm; a/w Dated a/append-1 7200")]
    [InlineData("s Checkpoint replica-0 128 aa; s Checkpoint replica-1 128 aa; s Checkpoint replica-1 256 bb")]
    public void A_history_that_the_manual_allows_passes(string history) => Assert.All(Check(history), Assert.Null);

    [Fact]
    public void A_block_names_its_file_and_offset()
    {
        byte[] damaged = Blocks.Make("a/append-1", 5, 1, 7);
        damaged[^1] ^= 1;
        byte[] file = [.. Blocks.Make("a/append-1", 0, 2, 7), .. new byte[Blocks.Size],
            .. Blocks.Make("a/append-10", 3, 1, 7), .. Blocks.Make("a/append-1", 9, 1, 8), .. damaged, 0];
        Assert.Equal("7 7 0 of:a/append-10 8@ garbage garbage", Blocks.Describe("a/append-1", file));
    }

    private static string?[] Check(string history)
    {
        var checker = new Checker();
        return [.. history.Split("; ").Select(line => checker.Check(Entry.Parse("0 " + line)))];
    }
}
