using BfsDrive.Protocol;
using BfsReplica.FileService.Diagnostics;
using BfsReplica.FileService.Storage;

namespace BfsTests.Snfsd;

/// <summary>Client 1 has a partial delegation and a share of user 1000's quota of 100 blocks.</summary>
public sealed class QuotaShareTests : IDisposable
{
    private const uint User = 1000;
    private readonly TestVolume _volume = new(256 << 20, ownerUid: User);
    private readonly FileHandle _file, _ofRoot;
    private readonly uint _sharedBlocks;

    public QuotaShareTests()
    {
        _ofRoot = _volume.NewFile(FileHandle.Root, "of root");
        _volume.SetQuota(FileHandle.Root, User, 100 * Volume.BlockBytes, files: 0);
        _volume.FinishBackgroundWork();
        _volume.Uid = User;
        _file = _volume.NewFile(FileHandle.Root, "file");
        _volume.Client = 1;
        Assert.NotNull(_volume.Request(DelegationRequest.Begin));
        _sharedBlocks = BitConverter.ToUInt32(_volume.Call(FileOp.ShareQuota, (ref w) => w.U64(User)).Body, 4);
        _volume.Client = 0;
    }

    public void Dispose()
    {
        Assert.Empty(ConsistencyCheck.Run(_volume.Service));
        _volume.Dispose();
    }

    private Reply Take(uint blocks) => _volume.Allocate(_file, 0, blocks * Volume.BlockBytes, default);

    private void ReturnShare()
    {
        _volume.Client = 1;
        Assert.Equal(Errno.Ok, _volume.Return().Status);
        _volume.Client = 0;
    }

    [Fact]
    public void Another_client_takes_the_share_only_after_a_recall_and_never_more_than_the_quota()
    {
        Assert.InRange(_sharedBlocks, 20u, 25u);
        Assert.Equal((Errno.Ok, Errno.EDELEGATED), (Take(60).Status, Take(90).Status));
        ReturnShare();
        Assert.Equal((Errno.Ok, Errno.EDQUOT), (Take(90).Status, Take(110).Status));
    }

    [Fact]
    public void A_late_change_does_not_take_the_share()
    {
        Assert.Equal(Errno.Ok, Take(70).Status);
        byte[] write = _volume.Encode(() => _volume.Write(_file, 70 * Volume.BlockBytes, new byte[60_000]));
        Assert.Equal([Errno.EDQUOT], _volume.Batch(new Change(0, default, write)));
    }

    [Fact]
    public void A_file_is_given_to_the_user_only_after_a_recall()
    {
        Assert.Equal(Errno.EDELEGATED, _volume.AsRoot().SetAttr(_ofRoot, SetAttrMask.Uid, uid: User).Status);
        ReturnShare();
        Assert.Equal(Errno.Ok, _volume.SetAttr(_ofRoot, SetAttrMask.Uid, uid: User).Status);
    }
}
