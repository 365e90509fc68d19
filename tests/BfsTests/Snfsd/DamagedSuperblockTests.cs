using BfsCore;
using BfsCore.State;
using BfsReplica.FileService;
using BfsReplica.FileService.Storage;

namespace BfsTests.Snfsd;

/// <summary>
/// A service that was opened on a corrupt state works once the state is repaired: it caches nothing from the damaged
/// superblock (simulator seed 9200594).
/// </summary>
public sealed class DamagedSuperblockTests
{
    private const long SizeBytes = 1 << 20;

    [Fact]
    public void A_service_opened_on_a_damaged_superblock_works_after_the_repair()
    {
        using var state = new PagedState(SizeBytes);
        var config = new ClusterConfig { Replicas = [], Clients = [] };
        new DriveService(config).Open(state.Window(0, SizeBytes));
        state.TakeCheckpoint(new SeqNum(1));
        VolumeLayout layout = VolumeLayout.For(SizeBytes);
        int damaged = 0;
        // Everything after magic and version.
        for (int at = 12; at < Unsafe.SizeOf<Superblock>(); at++)
        {
            state.RollbackTo(new SeqNum(1));
            state.Modify(at, 1)[0] ^= 0x39;
            var service = new DriveService(config);
            service.Open(state.Window(0, SizeBytes));
            state.Modify(at, 1)[0] ^= 0x39;
            service.StateReplaced();
            Assert.Equal(2u, service.Volume.AllocateInode());
            Assert.Equal(7, state.Read(layout.InodeBitmapPage * PagedState.PageBytes, 1)[0]);
            damaged++;
        }
        Assert.InRange(damaged, 40, PagedState.PageBytes);
    }
}
