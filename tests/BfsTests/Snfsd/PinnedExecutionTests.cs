using BfsDrive.Protocol;

namespace BfsTests.Snfsd;

/// <summary>
/// A released protocol version executes the same in every later build. Each has a stored log of all operations, with
/// the digests that its release computed. Neither ever changes: a difference needs a new version and a <c>Feature</c>.
/// To pin a version, add its row and run the test with BFS_PIN=1, which draws a missing log.
/// </summary>
public sealed class PinnedExecutionTests
{
    /// <summary>Conflicts, recalls, revocations, late and misordered Changes, lost locks and full disks.</summary>
    private static readonly string[] s_refusals =
    [
        "Write EDELEGATED", "Recall EDELEGATED", "Return ESTALE", "Changes EAGAIN", "change EOUTDATED",
        "change EEXIST", "SetLocks EAGAIN", "Fenced ELOCKLOST", "Write ENOSPC",
    ];

    /// <summary>Both rows are from release 1fe59353.</summary>
    [Theory]
    [InlineData(8, FileOp.GetSnapshots, "4fb91539e79f92606f8d805448160f273f789d2cdbcbab6eca21c97d0b6252a3",
        "ac5cce010cf00ff2dc703063a9a12ff6fcc62a83cbf563dbf8e1252cd8f02890")]
    [InlineData(9, FileOp.Rekey, "84637993d1ca2ffbe77ae12be4518b424b35337141be55207aa5a4052bc216cf",
        "c392d164432247b91ab6a9293af915b06037fd2db1a82f25bc3fba60518cb3e5")]
    internal void A_stored_log_gives_the_results_and_states_of_its_release(int version, FileOp last, string results,
        string states)
    {
        string path = Path.Combine(Repository.Root, $"tests/Stored/execution-{version}.br");
        if (Environment.GetEnvironmentVariable("BFS_PIN") is not null && !File.Exists(path))
        {
            ExecutionStep.WriteAll(path, PinnedWorkload.Draw(version));
        }
        using var drive = new SteppedDrive(version);
        foreach ((int index, ExecutionStep step) in ExecutionStep.ReadAll(path).Index())
        {
            byte[] result = drive.Execute(step);
            if (SteppedDrive.CheckOf(result) != step.Check)
            {
                Assert.Fail($"step {index}, {(FileOp)new WireReader(step.Operation).U16()}, has another result: "
                    + $"{(Errno)BitConverter.ToInt32(result)} with {result.Length} bytes");
            }
        }
        IEnumerable<string> successes = Enum.GetValues<FileOp>().Where(op => op <= last).Select(op => $"{op} Ok");
        Assert.Equal("", string.Join(", ", successes.Concat(s_refusals).Except(drive.Outcomes)));
        Assert.True(results == drive.ResultsDigest && states == drive.StatesDigest,
            $"the results have the digest {drive.ResultsDigest}, and the states {drive.StatesDigest}");
    }
}
