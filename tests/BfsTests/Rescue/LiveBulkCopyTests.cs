using BfsCore.Hosting.Storage;
using BfsReplica.Offline;
using BfsSim.Storage;
using BfsTests.State;

namespace BfsTests.Rescue;

/// <summary>A replica goes on with bulk writes while its files are copied.</summary>
public sealed class LiveBulkCopyTests : IDisposable
{
    private readonly TempDirectory _directory = new();
    private readonly SimulatedMachine _machine = new(1);

    public void Dispose() => _directory.Dispose();

    [Fact]
    public void Data_that_has_left_the_spool_since_the_log_was_copied_is_found()
    {
        var replica = new BulkReplica(_machine);
        replica.Live(() =>
        {
            replica.Vote(0, 4);
            Export("votes.0", "copied");
            replica.Execute();
            _machine.LetTimePass(1_000);
            replica.Vote(4, 4);
        });
        Array.ForEach(["state.image", "votes.0", Spool.Name], name => Export(name, name));
        using ReplicaFiles live = ReplicaFiles.Open(_directory.Path), copy = new();
        copy.Votes[0] = LongFile.OpenReadOnly(_directory.File("copied"));

        using var scratch = new ScratchSpace(_directory.Path);
        new LiveCopy(_directory.Path, live, copy, scratch, new(scratch), new Progress())
            .CopyPayloads(checkpoint: default);

        List<Finding> findings = [];
        Assert.Single(new SavedLog(copy, isCopy: true, findings, image: new(0)).Current);
        Assert.Empty(findings);
    }

    private void Export(string name, string to) => File.WriteAllBytes(_directory.File(to),
        _machine.Read(name, BulkReplica.Pages * SimFile.PageBytes));
}
