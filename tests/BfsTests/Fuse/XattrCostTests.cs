using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;
using static BfsTests.Fuse.TimedMount;

namespace BfsTests.Fuse;

/// <summary>Extended attributes cost a file that has none no round trip, and the answers are still right.</summary>
public sealed class XattrCostTests : IDisposable
{
    private const string Access = "system.posix_acl_access", Default = "system.posix_acl_default";
    private const string Capabilities = "security.capability";

    private static readonly Caller s_root = LoopMount.Root;

    /// <summary>u::rwx g::r-x o::--x</summary>
    private static readonly byte[] s_trivial =
        Convert.FromHexString("02000000" + "01000700FFFFFFFF" + "04000500FFFFFFFF" + "20000100FFFFFFFF");

    /// <summary>u::rw- u:1000:rw- g::--- m::rw- o::---</summary>
    private static readonly byte[] s_extended = Convert.FromHexString(
        "02000000" + "01000600FFFFFFFF" + "02000600E8030000" + "04000000FFFFFFFF"
            + "10000600FFFFFFFF" + "20000000FFFFFFFF");

    private readonly TestDrive _drive = TestDrive.Started();
    private readonly byte[] _room = new byte[FileLimits.MaxExtendedBytes];
    private DriveClient _client = null!;
    private TimedMount _mount = null!;

    public void Dispose() => _drive.Dispose();

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_file_that_is_being_written_is_asked_without_a_flush(bool delegates)
    {
        Mount(delegates);
        OpenFile file = _mount.Create("f");
        _client.IsCutOff = true;
        for (ulong offset = 0; offset < 5 * 50_000; offset += 50_000)
        {
            AtOnce(_mount.Files.WriteAsync(file, offset, new byte[50_000], keepSetId: true));
            AssertHasNoneAtOnce(file.Handle);
        }
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Listed_files_are_asked_without_a_request(bool isLeased)
    {
        FileHandle[] files = [.. Enumerable.Range(0, 20).Select(i => CreateElsewhere($"{i}"))];
        Mount(delegates: false);
        _client.AreResultsLeased = isLeased;
        OpenFile directory = _mount.Files.OpenDirectory(s_root, FileHandle.Root);
        Assert.Equal(Errno.Ok, _drive.Wait(_mount.Files.ReadDirectoryAsync(directory, 0, 32_000, call: null)));
        _client.IsCutOff = true;
        Array.ForEach(files, AssertHasNoneAtOnce);
    }

    [Fact]
    public void Another_mount_s_attribute_shows_at_once_under_a_lease()
    {
        FileHandle file = CreateElsewhere("f");
        Mount(delegates: false);
        Assert.Equal(Errno.ENODATA, Get(file, "user.a").Error);
        SetElsewhere(file, "user.a", [1]);
        Assert.Equal(1, Get(file, "user.a").Value);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Without_a_lease_it_shows_after_an_open_or_the_timeout(bool opens)
    {
        FileHandle file = CreateElsewhere("f");
        Mount(delegates: false);
        _client.AreResultsLeased = false;
        Assert.Equal(Errno.ENODATA, Get(file, Access).Error);
        SetElsewhere(file, Access, s_extended);
        if (opens)
        {
            _mount.Open(file);
        }
        else
        {
            _drive.Idle(1.1);
        }
        Assert.Equal(s_extended.Length, Get(file, Access).Value);
    }

    [Fact]
    public void Other_attributes_do_not_make_a_write_ask_the_replicas_for_capabilities()
    {
        Mount(delegates: true);
        FileHandle file = _mount.Create("f").Handle;
        Assert.Equal(Errno.Ok, _drive.Wait(SetAsync(file, "user.a", [1])));
        _client.IsCutOff = true;
        Assert.Equal(Errno.ENODATA, AtOnce(_mount.Files.GetXattrAsync(s_root, file, Bytes(Capabilities), _room)).Error);
    }

    [Fact]
    public void The_calls_with_which_cp_preserves_modes_are_predicted()
    {
        Mount(delegates: true);
        _client.IsCutOff = true;
        FileHandle directory = AtOnce(_mount.Files.MkdirAsync(s_root, FileHandle.Root, "d"u8, 0x3c0)).Value.Handle;
        OpenFile file = AtOnce(_mount.Files.CreateAsync(s_root, directory, "f"u8, 0x180, OpenMode.ReadWrite)).Value;
        AtOnce(_mount.Files.WriteAsync(file, 0, "text"u8, keepSetId: true));
        Assert.Equal(Errno.Ok, AtOnce(SetAsync(file.Handle, Access, s_trivial)));
        Assert.Equal(Errno.Ok, AtOnce(SetAsync(directory, Access, s_trivial)));
        Assert.Equal(Errno.Ok, AtOnce(SetAsync(directory, Default, value: null)));

        _client.Reconnect();
        Assert.Equal((Errno.Ok, 0), (_mount.Fsync(file), _mount.Mutator.Mispredicted));
        Assert.Equal((0x1e9u, 0x3e9u), (StoredMode(file.Handle), StoredMode(directory)));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_trivial_ACL_or_a_removal_ends_a_real_ACL(bool removes)
    {
        Mount(delegates: true);
        FileHandle file = _mount.Create("f").Handle;
        Assert.Equal(Errno.Ok, _drive.Wait(SetAsync(file, Access, s_extended)));
        Assert.Equal(Errno.Ok, _drive.Wait(SetAsync(file, Access, removes ? null : s_trivial)));
        Assert.Equal(Errno.ENODATA, Get(file, Access).Error);
        Assert.Equal(removes ? 0x1b0u : 0x1e9u, StoredMode(file));
    }

    private static T AtOnce<T>(ValueTask<T> pending)
    {
        Assert.True(pending.IsCompleted);
        return pending.Result;
    }

    private void Mount(bool delegates)
    {
        _mount = new TimedMount(_drive, delegates, adjust: (options, client) =>
        {
            _client = client;
            return options;
        });
        _mount.WarmUp();
        Assert.Equal(delegates, _mount.Mutator.HasDelegation);
    }

    private void AssertHasNoneAtOnce(FileHandle file)
    {
        int sent = _client.Outstanding;
        foreach (string name in (string[])[Capabilities, Access, Default, "security.selinux", "user.a"])
        {
            Assert.Equal(Errno.ENODATA, AtOnce(_mount.Files.GetXattrAsync(s_root, file, Bytes(name), _room)).Error);
        }
        Assert.Equal(new Outcome<int>(Errno.Ok, 0), AtOnce(_mount.Files.ListXattrAsync(s_root, file, _room)));
        Assert.Equal(sent, _client.Outstanding);
    }

    private Outcome<int> Get(FileHandle file, string name) =>
        _drive.Wait(_mount.Files.GetXattrAsync(s_root, file, Bytes(name), _room));

    /// <param name="value">Null removes it.</param>
    private ValueTask<Errno> SetAsync(FileHandle file, string name, byte[]? value) => _mount.Files.SetXattrAsync(s_root,
        file, Bytes(name), value is null ? ExtendedChange.Remove : ExtendedChange.Set, value);

    private uint StoredMode(FileHandle file) =>
        new WireReader(_client.Succeed(Ops.GetAttr(file))).Attributes().Mode & ModeBits.Permissions;

    private FileHandle CreateElsewhere(string name) => _drive.Other.HandleFrom(Ops.Create(FileHandle.Root, name));

    private void SetElsewhere(FileHandle file, string name, byte[] value) =>
        _drive.Other.Succeed(Ops.On(FileOp.SetExtended, file, [.. Ops.Name(name), (byte)ExtendedChange.Set, .. value]));
}
