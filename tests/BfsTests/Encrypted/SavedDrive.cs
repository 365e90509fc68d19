using BfsCore;
using BfsCore.Host;
using BfsCore.Hosting;
using BfsCore.Membership;
using BfsCore.State;
using BfsReplica.Offline;
using BfsReplica.Offline.Rescue;
using BfsReplica.Succession;
using BfsTests.Rescue;

namespace BfsTests.Encrypted;

/// <summary>A replica's directory with the present state of a <see cref="TestDrive"/>.</summary>
internal sealed class SavedDrive : IDisposable
{
    private readonly StoredDrive _stored;

    public SavedDrive(TestDrive drive)
    {
        StateRegion from = drive.Region;
        _stored = new StoredDrive(from.SizeBytes);
        StateRegion to = _stored.Files.Pages.Window(0, from.SizeBytes);
        for (long at = 0; at < from.SizeBytes; at += PagedState.PageBytes)
        {
            to.SetPage(at, from.Read(at, PagedState.PageBytes));
        }
        Replica = _stored.SaveAndStop();
    }

    public string Replica { get; }

    /// <summary>Converts it as "--from" does, and gives a drive the new cluster's first state.</summary>
    public void FoundOn(TestDrive drive)
    {
        using TempDirectory cluster = new();
        using ScratchSpace scratch = new(cluster.Path);
        SuccessionOrder order = new(cluster.Path, [Replica], cluster.Path, Replicas: 4, FaultModel.Byzantine, Own: [0],
            Places: 8, Data: null, SizeBytes: null, AcceptsLoss: false);
        using (RescuedState old = Open(Replica))
        {
            new DriveConversion(order, old, new Progress()).Run();
        }
        using RescuedState first = Open(StagedState.PathOf(new ClusterDirectory(cluster.Path), new ReplicaId(0)));
        drive.Load(first.View.Region);

        RescuedState Open(string directory) =>
            RescuedState.Choose(new OfflineOptions(directory, scratch), snapshot: null, [], new Progress());
    }

    public void Dispose() => _stored.Dispose();
}
