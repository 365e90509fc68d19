using BfsDrive.Protocol;
using BfsReplica.FileService.Diagnostics;
using BfsReplica.FileService.Storage;

namespace BfsTests.Snfsd;

/// <summary>A client that is confined to home/own. <see cref="ConfinementFuzzTests"/> tries all operations.</summary>
public sealed class ConfinedClientTests : IDisposable
{
    private const string Path = "home/own";
    private static readonly FileHandle Root = FileHandle.Root;
    private readonly TestVolume _volume = new(256 << 20);
    private readonly FileHandle _home, _top, _inside, _outside;

    public ConfinedClientTests()
    {
        _home = _volume.NewDirectory(Root, "home");
        _top = _volume.NewDirectory(_home, "own");
        (_inside, _outside) = (_volume.NewFile(_top, "file"), _volume.NewFile(_home, "secret"));
        _volume.AsConfined(Path).FinishBackgroundWork();
    }

    private TestVolume Confined => _volume.AsConfined(Path);

    public void Dispose()
    {
        Assert.Empty(ConsistencyCheck.Run(_volume.Service));
        _volume.Dispose();
    }

    [Fact]
    public void Its_directory_is_its_root_and_its_own_parent()
    {
        Assert.Equal(_top, Confined.GetAttr(Root).Handle);
        Assert.Equal(_top, Confined.Lookup(_top, "..").Handle);
        Assert.Equal(_top, Confined.ListAll(_top).Single(entry => entry.Name == "..").Attributes.Handle);
        Assert.Equal(Errno.ESTALE, Confined.Lookup(Root, "home").Status);
    }

    /// <summary>As in crash-only seed 1371. The holder may have changed the directory locally.</summary>
    [Fact]
    public void The_root_shows_no_attributes_of_a_directory_that_another_client_holds()
    {
        Assert.Equal(Errno.Ok, Confined.ReclaimOrphans().Status);
        _volume.NextTime += 60_000_000_000;
        _volume.AsRoot().Request(DelegationRequest.Begin, _top);
        Assert.True(_volume.Service.Volume.PeekInode(_top.Inode).Mark.IsHeld);

        Assert.Equal(Errno.EDELEGATED, Confined.GetAttr(Root).Status);

        _volume.AsRoot().Return();
        Assert.Equal(_top, Confined.GetAttr(Root).Handle);
    }

    [Fact]
    public void No_link_rename_copy_or_lock_crosses_the_border()
    {
        Assert.All([Confined.Link(_outside, _top, "in"), Confined.Link(_inside, _home, "out"),
            Confined.Rename(_home, "secret", _top, "in"), Confined.Rename(_top, "file", _home, "out"),
            Confined.Copy(_outside, 0, _inside, 0, 1), Confined.LockBytes(_outside, 1)],
            reply => Assert.Equal(Errno.ESTALE, reply.Status));
    }

    [Fact]
    public void What_another_client_moves_out_is_gone_and_what_it_moves_in_is_there()
    {
        Assert.Equal(Errno.Ok, _volume.AsRoot().Rename(_top, "file", _home, "out").Status);
        Assert.Equal(Errno.Ok, _volume.Rename(_home, "secret", _top, "in").Status);
        Assert.Equal((Errno.ESTALE, Errno.Ok), (Confined.GetAttr(_inside).Status, Confined.GetAttr(_outside).Status));
    }

    [Fact]
    public void A_snapshot_shows_its_directory_alone_and_is_not_its_to_take_or_restore()
    {
        uint id = BitConverter.ToUInt32(_volume.AsRoot().CreateSnapshot("one").Body);
        _volume.FinishBackgroundWork();
        FileHandle secret = _volume.Lookup(SnapshotWire.HandleOf(id, _home.Inode), "secret").Handle;

        FileHandle top = Confined.Lookup(SnapshotWire.Directory, "one").Handle;
        Assert.Equal(Errno.Ok, Confined.Lookup(top, "file").Status);
        Assert.Equal(top, Confined.Lookup(top, "..").Handle);
        Assert.Equal(Errno.ESTALE, Confined.GetAttr(secret).Status);
        Assert.All([Confined.CreateSnapshot("two"), Confined.RestoreSnapshot(id), Confined.SetQuota(_top, null, 1, 1)],
            reply => Assert.Equal(Errno.EPERM, reply.Status));
    }

    /// <summary>Delegations leave their marks in the inodes, and a client can make its serial number wrap.</summary>
    [Fact]
    public void The_mark_of_an_earlier_delegation_opens_nothing()
    {
        Assert.Equal(Errno.Ok, Confined.ReclaimOrphans().Status);
        _volume.NextTime += 60_000_000_000;
        _volume.AsRoot().Request(DelegationRequest.Begin, _outside);
        Assert.True(_volume.Service.Volume.PeekInode(_outside.Inode).Mark.IsHeld);
        _volume.Return();
        Volume drive = _volume.Service.Volume;
        for (int i = 0; drive.Super.Delegations.HolderOf(drive.PeekInode(_outside.Inode).Mark) < 0; i++)
        {
            Assert.True(i <= DelegationMark.Serials && Confined.Request(DelegationRequest.Begin) is not null);
        }

        byte[] changes = TestVolume.ChangesOperation(
            new Change(0, default, _volume.Encode(() => _volume.Write(_outside, 0, [1]))));
        BitConverter.TryWriteBytes(changes.AsSpan(12), 0L);
        _volume.Execute(changes);
        _volume.Return();
        Assert.Equal(0ul, _volume.AsRoot().GetAttr(_outside).Attributes().SizeBytes);
    }
}
