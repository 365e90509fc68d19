using BfsClient.Mount.Statistics;
using BfsClient.Mount.Vfs;
using static BfsTests.Windows.DokanDrive;

namespace BfsTests.Windows;

#pragma warning disable CA1416 // See DokanDrive.
[Collection("Dokan")]
public sealed class DokanStatisticsTests
{
    [Fact]
    public async Task Calls_are_counted_and_listed_while_they_wait()
    {
        using DokanDrive drive = new();
        Save("\\a", "12345");
        Assert.Equal("12345", Text("\\a"));
        Assert.Equal((5, 5), (drive.Calls.Counters.BytesWritten, drive.Calls.Counters.BytesRead));

        drive.OnLoop(() => drive.Invoker.Held = true);
        Task saving = Task.Run(() => Save("\\b", "6"), TestContext.Current.CancellationToken);
        PendingCall[] pending = [];
        ClusterFixture.WaitFor(() =>
        {
            drive.OnLoop(() => pending = [.. drive.Calls.Pending]);
            return pending.Length > 0;
        });
        drive.Answer();
        await saving;

        Assert.Equal(CallKind.Create, Assert.Single(pending).Kind);
        Assert.Empty(drive.Calls.Pending);
        Assert.Equal(2, drive.Calls.Counters.Copy()[(int)CallKind.Create].Calls);
    }
}
