using BfsCore;
using BfsCore.Crypto;
using BfsCore.Messages;
using BfsCore.Replication;
using BfsDrive.Protocol;
using BfsReplica.FileService;
using BfsTests.Snfsd;
using Reply = BfsTests.Snfsd.Reply;

namespace BfsTests.Replication;

/// <summary>What the file service and the engine do together.</summary>
public sealed class FileServiceClusterTests : IDisposable
{
    private static readonly FileHandle Root = FileHandle.Root;
    private readonly KeySigner _administrator = new(InMemoryCluster.NewKeyPair(), () => 1);
    private readonly TestVolume _calls = new(1 << 20);
    private InMemoryCluster _cluster = null!;

    public void Dispose()
    {
        _cluster?.Dispose();
        _calls.Dispose();
        _administrator.Dispose();
    }

    private void Start(int version)
    {
        ClusterConfig members = null!;
        _cluster = new InMemoryCluster(config => members = config with
        {
            Administrator = _administrator.PublicKey,
            ServiceStateBytes = 64 << 20,
            Clients = [config.Clients[0], config.Clients[1], config.Clients[2] with { Name = "", PublicKey = default }],
        }, clients: 3, service: _ => new DriveService(members), speaks: version).Start();
        _calls.Instead = operation => _cluster.Invoke(operation, client: _calls.Client) is { } result
            ? new Reply((Errno)BitConverter.ToInt32(result), result[sizeof(int)..]) : new Reply(Errno.ETIMEDOUT, []);
        Idle(seconds: 3, _cluster.Config.ServiceStateBytes);
        Assert.Equal(Errno.Ok, _calls.ReclaimOrphans().Status);
    }

    private void Idle(int seconds, long spaceLimit)
    {
        for (int i = 0; i < seconds; i++)
        {
            foreach (Replica replica in _cluster.Replicas)
            {
                replica.TellVersion();
                replica.TellSpace(spaceLimit);
            }
            _cluster.Pass(1_000_000);
        }
    }

    private void Send(MemberChange change)
    {
        byte[] message = new byte[MemberMessage.MaxBytes];
        int size = MemberMessage.Write(message, null, 0, default, change.SignedBy(_administrator).Bytes.Span);
        for (int i = 0; i < _cluster.Config.N; i++)
        {
            _cluster.Inject(i, i, message[..size]);
        }
        _cluster.Pass(400_000);
    }

    [Fact]
    public void A_log_with_the_create_that_stopped_earlier_builds_is_replayed()
    {
        Start(version: 7);
        _calls.SetExtended(Root, "system.posix_acl_default", TestVolume.Acl((8, 50, 7), others: 7));
        FileHandle large = _calls.NewFile(Root, "large");
        for (ulong i = 0; i < 18; i++)
        {
            _calls.Allocate(large, i << 19, 1 << 19, AllocateChange.Extend);
        }
        // Names may take 8 MB beyond the limit: that leaves one block, or one inode.
        long limit = _cluster.Replicas[0].SpaceUsed!.Value - (8 << 20) + 4096;
        Idle(seconds: 1, limit);
        Assert.Equal(limit, _cluster.Replicas[0].SpaceLimit);
        FileHandle file = _calls.NewFile(Root, "file");
        for (int i = 0; i < _cluster.Config.N; i++)
        {
            _cluster.Restart(i);
        }
        _cluster.Pass(2_000_000);
        Assert.Equal(file, _calls.Lookup(Root, "file").Handle);
    }

    [Fact]
    public void The_resources_of_a_revoked_client_are_freed_on_an_idle_drive()
    {
        Start(version: 8);
        long? used = _cluster.Replicas[0].SpaceUsed;
        _calls.Client = 1;
        FileHandle orphan = _calls.CreateUnnamed(Root).Handle;
        Assert.Equal(Errno.Ok, _calls.Allocate(orphan, 0, 1 << 19, AllocateChange.Extend).Status);
        Assert.Equal(Errno.Ok, _calls.LockBytes(orphan, 1).Status);
        Send(new MemberChange { Number = 1, Principal = Limits.FirstClientId + 1 });
        Idle(seconds: 2, _cluster.Config.ServiceStateBytes);
        Assert.All(_cluster.Replicas, replica => Assert.Equal(used, replica.SpaceUsed));
    }

    [Theory]
    [InlineData(7, new uint[0])]
    [InlineData(8, new uint[] { 50, 60 })]
    public void A_client_with_groups_is_added_only_when_all_replicas_can_read_that(int version, uint[] groups)
    {
        Start(version);
        Send(new MemberChange
        {
            Number = 1,
            Principal = Limits.FirstClientId + 2,
            Name = "laptop",
            PublicKey = PublicKeys.ToPoint(InMemoryCluster.NewKeyPair().Q),
            AllowedUids = [1000],
            AllowedGids = [50, 60],
        });
        Assert.All(_cluster.Replicas, replica => Assert.Equal(groups, replica.MembersInForce.Clients[2].AllowedGids));
    }
}
