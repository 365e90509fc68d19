using BfsDrive.Protocol;
using BfsReplica.FileService.Diagnostics;

namespace BfsTests.Snfsd;

/// <summary>A client that may act as user 1000 only gets no more than that user, whatever it sends.</summary>
public sealed class LimitedClientTests : IDisposable
{
    private const uint Staff = 50, Closed = 0x1c0, Open = 0x1ff;
    private static readonly FileHandle Root = FileHandle.Root;
    private readonly TestVolume _volume = new(ownerUid: 1000);

    public void Dispose()
    {
        Assert.Empty(ConsistencyCheck.Run(_volume.Service));
        _volume.Dispose();
    }

    private FileHandle OfStaff(FileHandle file, uint mode)
    {
        _volume.AsRoot().SetAttr(file, SetAttrMask.Gid | SetAttrMask.Mode, mode, gid: Staff);
        return file;
    }

    private Errno Reach(FileHandle file, params uint[] allowedGroups)
    {
        Errno status = _volume.AsLimited(allowedGroups).GetAttr(file).Status;
        _volume.AsRoot();
        return status;
    }

    [Theory]
    [InlineData(8, new uint[0], Errno.EACCES)]
    [InlineData(8, new uint[] { Staff }, Errno.Ok)]
    [InlineData(7, new uint[0], Errno.Ok)]
    internal void A_limited_client_acts_only_with_its_own_groups(int version, uint[] allowed, Errno status)
    {
        FileHandle byMode = OfStaff(_volume.NewFile(Root, "mode"), 0x1a0), byAcl = _volume.NewFile(Root, "acl");
        _volume.SetExtended(byAcl, "system.posix_acl_access", TestVolume.Acl((8, Staff, 4), others: 0));
        _volume.Version = version;
        _volume.AsLimited(allowed).Groups = [Staff];
        Assert.Equal((status, status), (_volume.Read(byMode, 0, 1).Status, _volume.Read(byAcl, 0, 1).Status));
        (_volume.Gid, _volume.Groups) = (Staff, []);
        Assert.Equal(status, _volume.Read(byMode, 0, 1).Status);
    }

    [Fact]
    public void A_limited_client_without_a_list_has_the_group_with_the_number_of_its_user()
    {
        FileHandle file = _volume.NewFile(Root, "file", 0x1a0);
        _volume.SetAttr(file, SetAttrMask.Gid, gid: 1000);
        Assert.Equal(Errno.Ok, _volume.AsLimited().Read(file, 0, 1).Status);
    }

    [Fact]
    public void A_limited_client_makes_no_setgid_program_of_another_group_even_with_capabilities()
    {
        FileHandle own = _volume.AsLimited().NewFile(Root, "own");
        (_volume.Gid, _volume.Groups) = (Staff, [FileLimits.CapableGroup]);
        Assert.Equal(Errno.EPERM, _volume.SetAttr(own, SetAttrMask.Gid, gid: Staff).Status);
        var made = _volume.Create(Root, "program", 0x5ed).Attributes(1);
        Assert.Equal((1000u, 0x81edu), (made.Gid, made.Mode));
        _volume.AsRoot().SetAttr(made.Handle, SetAttrMask.Gid, gid: Staff);
        (_volume.AsLimited().Gid, _volume.Groups) = (Staff, [FileLimits.CapableGroup]);
        Assert.Equal(0x81edu, _volume.SetAttr(made.Handle, SetAttrMask.Mode, 0x5ed).Attributes().Mode);
        Assert.Equal(0x85edu, _volume.SetAttr(own, SetAttrMask.Mode, 0x5ed).Attributes().Mode);
    }

    [Theory]
    [InlineData(8, new uint[0], 1000)]
    [InlineData(8, new uint[] { 70, 1000 }, 1000)]
    [InlineData(8, new uint[] { 70, 80 }, 70)]
    [InlineData(8, new uint[] { 70, 60 }, 60)]
    [InlineData(7, new uint[0], 60)]
    public void A_limited_client_s_new_file_has_one_of_its_groups_or_that_of_a_setgid_directory(int version,
        uint[] allowed, uint gid)
    {
        FileHandle passing = OfStaff(_volume.NewDirectory(Root, "passing"), ModeBits.SetGid | Open);
        _volume.Version = version;
        _volume.AsLimited(allowed).Gid = 60;
        foreach ((FileHandle parent, uint expected) in ((FileHandle, uint)[])[(Root, gid), (passing, Staff)])
        {
            Assert.All([_volume.NewFile(parent, "file"), _volume.NewDirectory(parent, "directory"),
                _volume.Symlink(parent, "link", "x").Handle, _volume.CreateUnnamed(parent).Handle],
                made => Assert.Equal(expected, _volume.GetAttr(made).Attributes().Gid));
        }
    }

    [Theory]
    [InlineData(10, 1000, 1000, 0x1fc)]
    [InlineData(10, Staff, Staff, 0x1fc)]
    [InlineData(10, 60, Staff, 0x1e4)]
    [InlineData(9, 1000, Staff, 0x1fc)]
    [InlineData(9, 60, Staff, 0x1fc)]
    public void A_new_file_is_not_opened_to_a_substitute_group(int version, uint primary, uint gid, uint mode)
    {
        const uint requested = 0x1fc;
        FileHandle passing = OfStaff(_volume.NewDirectory(Root, "passing"), ModeBits.SetGid | Open);
        _volume.Version = version;
        _volume.AsLimited(Staff).Gid = primary;
        (uint, uint) Rights(FileHandle file)
        {
            var attributes = _volume.GetAttr(file).Attributes();
            return (attributes.Gid, attributes.Mode & Open);
        }

        Assert.Equal((gid, mode), Rights(_volume.NewFile(Root, "file", requested)));
        Assert.Equal((gid, mode), Rights(_volume.NewDirectory(Root, "directory", requested)));
        Assert.Equal((Staff, requested), Rights(_volume.NewFile(passing, "shared", requested)));
    }

    [Theory]
    [InlineData(10, Errno.EACCES)]
    [InlineData(9, Errno.Ok)]
    internal void A_default_ACL_opens_a_new_file_to_named_users_but_not_to_a_substitute_group(int version,
        Errno ofGroup)
    {
        const int owningGroupRights = 4 + (2 * 8) + 2;
        byte[] acl = TestVolume.Acl((2, 1002, 6), others: 1);
        acl[owningGroupRights] = 7;
        FileHandle directory = _volume.NewDirectory(Root, "directory", Open);
        _volume.SetExtended(directory, "system.posix_acl_default", acl);
        _volume.Version = version;
        _volume.AsLimited(Staff).Gid = 60;
        FileHandle file = _volume.NewFile(directory, "file", 0x1b6);

        (_volume.AsRoot().Uid, _volume.Gid) = (1001, Staff);
        Assert.Equal(ofGroup, _volume.Read(file, 0, 1).Status);
        _volume.Uid = 1002;
        Assert.Equal(Errno.Ok, _volume.Read(file, 0, 1).Status);
    }

    [Theory]
    [InlineData(8, Errno.Ok)]
    [InlineData(7, Errno.EACCES)]
    internal void An_ACL_with_an_empty_mask_leaves_the_decision_to_the_mode(int version, Errno status)
    {
        FileHandle top = _volume.NewDirectory(Root, "top"), file = _volume.NewFile(top, "file");
        foreach (FileHandle each in (FileHandle[])[top, file])
        {
            _volume.SetExtended(each, "system.posix_acl_access", TestVolume.Acl((2, 1000, 7), others: 0));
            _volume.SetAttr(each, SetAttrMask.Mode, 0x1c5);
        }
        _volume.Version = version;
        Assert.Equal((status, status),
            (_volume.AsLimited().Lookup(top, "file").Status, _volume.Read(file, 0, 1).Status));
        Assert.Equal(Errno.EACCES, _volume.Write(file, 0, [1]).Status);
    }

    [Fact]
    public void A_limited_client_s_writes_keep_setuid_only_on_its_own_files()
    {
        FileHandle roots = OfStaff(_volume.NewFile(Root, "root's"), 0x9fd);
        FileHandle own = _volume.AsLimited(Staff).NewFile(Root, "own", 0x9fd);
        _volume.Groups = [Staff];
        Assert.Equal(0x81fdu, _volume.Write(roots, 0, [1], flags: 2).Attributes().Mode);
        Assert.Equal(0x89fdu, _volume.Write(own, 0, [1], flags: 2).Attributes().Mode);
    }

    [Fact]
    public void A_limited_client_links_only_its_own_files()
    {
        FileHandle roots = _volume.NewFile(Root, "root's", 0x1b6), own = _volume.AsLimited().NewFile(Root, "own");
        Assert.Equal((Errno.EPERM, Errno.Ok),
            (_volume.Link(roots, Root, "a").Status, _volume.Link(own, Root, "b").Status));
    }

    [Fact]
    public void No_operation_takes_a_handle_from_below_a_closed_directory()
    {
        FileHandle closed = _volume.NewDirectory(Root, "closed", Closed);
        FileHandle below = _volume.NewDirectory(closed, "below", Open), file = _volume.NewFile(below, "file", Open);
        FileHandle link = _volume.Symlink(below, "link", "secret").Handle;
        FileHandle own = _volume.AsLimited().NewFile(Root, "own");
        Assert.Equal(Errno.Ok, _volume.GetAttr(closed).Status);
        Assert.All([_volume.GetAttr(file), _volume.Read(file, 0, 1), _volume.Open(file, 1), _volume.Readlink(link),
            _volume.Write(file, 0, [1]), _volume.Copy(file, 0, own, 0, 1), _volume.Lookup(below, "file"),
            _volume.Create(below, "new"), _volume.Rename(below, "file", Root, "x"), _volume.LockBytes(file, 1)],
            reply => Assert.Equal(Errno.EACCES, reply.Status));
        Assert.Equal([Errno.EACCES],
            _volume.Batch(new Change(0, default, _volume.Encode(() => _volume.Write(file, 0, [1])))));
    }

    [Fact]
    public void Reach_follows_modes_ACLs_and_renames()
    {
        FileHandle top = _volume.NewDirectory(Root, "top", Closed), file = _volume.NewFile(top, "file");
        OfStaff(top, 0x1c8);
        Assert.Equal((Errno.EACCES, Errno.Ok), (Reach(file), Reach(file, Staff)));
        _volume.SetExtended(top, "system.posix_acl_access", TestVolume.Acl((2, 1000, 1), others: 0));
        Assert.Equal(Errno.Ok, Reach(file));
        _volume.SetExtended(top, "system.posix_acl_access", TestVolume.Acl((2, 1000, 0), others: 7));
        Assert.Equal(Errno.EACCES, Reach(file));
        _volume.Rename(top, "file", Root, "file");
        Assert.Equal(Errno.Ok, Reach(file));
    }

    [Fact]
    public void A_file_with_many_names_is_reached_as_long_as_one_is_public()
    {
        FileHandle[] closed = [.. "abc".Select(name => _volume.NewDirectory(Root, $"{name}", Closed))];
        FileHandle file = _volume.NewFile(closed[0], "file"), open = _volume.NewDirectory(Root, "open");
        _volume.Link(file, closed[1], "file");
        Assert.Equal(Errno.EACCES, Reach(file));
        Array.ForEach([Root, open, closed[2]], directory => _volume.Link(file, directory, "file"));
        Assert.Equal(Errno.Ok, Reach(file));
        _volume.Unlink(Root, "file");
        _volume.FinishBackgroundWork();
        Assert.Equal(Errno.Ok, Reach(file));
        _volume.Unlink(open, "file");
        Assert.Equal(Errno.EACCES, Reach(file));
    }

    [Fact]
    public void A_public_directory_counts_again_after_one_of_its_two_names_has_moved_away()
    {
        FileHandle[] closed = [.. "ab".Select(name => _volume.NewDirectory(Root, $"{name}", Closed))];
        FileHandle file = _volume.NewFile(Root, "stays");
        _volume.Link(file, Root, "moves");
        _volume.Link(file, closed[0], "file");
        _volume.Rename(Root, "moves", closed[1], "file");
        _volume.AsLimited().FinishBackgroundWork();
        Assert.Equal(Errno.Ok, Reach(file));
    }

    [Fact]
    public void A_file_with_many_names_in_one_directory_needs_no_scan()
    {
        FileHandle closed = _volume.NewDirectory(Root, "closed", Closed), file = _volume.NewFile(Root, "a");
        Array.ForEach(["b", "c", "d"], name => _volume.Link(file, Root, name));
        _volume.Rename(Root, "d", Root, "e");
        foreach (string name in (string[])["a", "b"])
        {
            _volume.Unlink(Root, name);
            Assert.Equal(Errno.Ok, Reach(file));
        }
        _volume.Rename(Root, "c", closed, "c");
        Assert.Equal(Errno.Ok, Reach(file));
        _volume.Unlink(Root, "e");
        Assert.Equal(Errno.EACCES, Reach(file));
    }

    [Fact]
    public void A_file_stays_reachable_when_one_of_two_names_leaves_its_directory()
    {
        _volume.Version = 7;
        FileHandle closed = _volume.NewDirectory(Root, "closed", Closed), file = _volume.NewFile(Root, "a");
        _volume.Link(file, Root, "b");
        _volume.Version = 8;
        _volume.AsLimited().FinishBackgroundWork();
        _volume.AsRoot().Rename(Root, "a", closed, "a");
        _volume.FinishBackgroundWork();
        Assert.Equal(Errno.Ok, Reach(file));
    }

    [Theory]
    [InlineData(Open, Errno.Ok, Errno.Ok)]
    [InlineData(0x1f8, Errno.EACCES, Errno.Ok)]
    [InlineData(Closed, Errno.EACCES, Errno.EACCES)]
    internal void A_removed_file_stays_as_reachable_as_it_was(uint mode, Errno byOthers, Errno byStaff)
    {
        FileHandle directory = OfStaff(_volume.NewDirectory(Root, "directory"), mode);
        FileHandle file = OfStaff(_volume.NewFile(directory, "file"), Open);
        _volume.Unlink(directory, "file", file);
        _volume.Rmdir(Root, "directory");
        Assert.Equal((byOthers, byStaff), (Reach(file), Reach(file, Staff)));
        Assert.Equal(Errno.EACCES, Reach(_volume.CreateUnnamed(Root).Handle));
    }

    [Fact]
    public void Files_of_earlier_versions_get_their_parents_once_there_is_a_limited_client()
    {
        using var volume = new TestVolume(64 << 20, version: 7);
        FileHandle closed = volume.NewDirectory(Root, "closed", Closed), open = volume.NewFile(Root, "open");
        FileHandle[] hidden = [.. Enumerable.Range(0, 3000).Select(i => volume.NewFile(closed, $"{i}"))];
        volume.Version = 8;
        Assert.False(volume.HasBackgroundWork);
        Assert.Equal(Errno.Ok, volume.AsLimited().GetAttr(open).Status);
        Assert.InRange(volume.FinishBackgroundWork(), 3, 10);
        Assert.Equal(Errno.Ok, volume.GetAttr(open).Status);
        Assert.All(hidden, file => Assert.Equal(Errno.EACCES, volume.GetAttr(file).Status));
        Assert.Empty(ConsistencyCheck.Run(volume.Service));
    }

    /// <summary>The scan meets the backups first, and a file records two directories only.</summary>
    [Fact]
    public void A_limited_client_s_file_stays_reachable_after_an_upgrade_although_closed_backups_link_to_it()
    {
        using var volume = new TestVolume(ownerUid: 1000, version: 7);
        FileHandle[] backups = [.. "ab".Select(name => volume.NewDirectory(Root, $"{name}", Closed))];
        FileHandle home = volume.AsLimited().NewDirectory(Root, "home", Closed), own = volume.NewFile(home, "own");
        Array.ForEach(backups, backup => volume.AsRoot().Link(own, backup, "own"));
        volume.Version = 8;
        Assert.Equal(1, volume.AsLimited().FinishBackgroundWork());
        Assert.Equal(Errno.Ok, volume.GetAttr(own).Status);
        volume.Unlink(home, "own");
        Assert.Equal(Errno.EACCES, volume.GetAttr(own).Status);
    }

    [Fact]
    public void A_linked_file_of_an_earlier_version_stays_reachable_throughout_the_first_scan()
    {
        using var volume = new TestVolume(64 << 20, version: 7);
        FileHandle closed = volume.NewDirectory(Root, "closed", Closed);
        Assert.All(Enumerable.Range(0, 1500), i => volume.NewFile(closed, $"{i}"));
        FileHandle file = volume.NewFile(volume.NewDirectory(Root, "open"), "file");
        volume.Link(file, closed, "file");
        volume.Version = 8;
        for (volume.AsLimited(); volume.HasBackgroundWork; volume.DoBackgroundWork())
        {
            Assert.Equal(Errno.Ok, volume.GetAttr(file).Status);
        }
        Assert.Equal(Errno.Ok, volume.GetAttr(file).Status);
    }

    [Fact]
    public void A_mount_that_would_predict_without_these_limits_gets_no_delegation() => Assert.Equal(
        (Errno.EAGAIN, Errno.Ok), (_volume.AsLimited().Delegate().Status, _volume.DelegateKnowingAll(1).Status));

    [Fact]
    public void The_open_file_of_another_user_is_no_reserved_inode()
    {
        FileHandle log = _volume.NewFile(Root, "log", 0x180);
        _volume.AsLimited().Unlink(Root, "log", log);
        FileHandle unnamed = _volume.CreateUnnamed(Root).Handle;
        _volume.SetExtended(unnamed, "user.a", [1]);
        byte[] create = _volume.Encode(() => _volume.Create(Root, "mine"));
        Assert.Equal([Errno.ESTALE, Errno.ESTALE],
            _volume.Batch(new Change(0, log, create), new Change(0, unnamed, create)));
    }
}
