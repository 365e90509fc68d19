using System.Text;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;
using FileAttributes = BfsDrive.Protocol.FileAttributes;

namespace BfsTests.Encrypted;

/// <summary>Names, links and attributes in an encrypted directory, with the key and without it.</summary>
public sealed class EncryptedNameTests
{
    private static readonly Caller s_root = KeyedMount.Root;
    private static readonly string s_longName = new('n', 255), s_longTarget = new('t', 4095);

    [Theory]
    [InlineData(false, false)]
    [InlineData(true, true)]
    public void Another_granted_mount_reads_everything_and_the_replicas_have_none_of_it(bool delegates, bool isWhole)
    {
        using EncryptedDrive drive = new(delegates, isWhole: isWhole);
        KeyedMount mount = drive.Owner;
        FileHandle directory = mount.Mkdir(drive.Top, "secret-directory");
        FileHandle file = mount.Save(directory, "secret-name", "secret-content");
        mount.Save(directory, s_longName, "long");
        mount.Ok(mount.Files.SymlinkAsync(s_root, directory, "link"u8, "secret-target"u8));
        Assert.Equal(4095UL,
            mount.Ok(mount.Files.SymlinkAsync(s_root, directory, "far"u8, KeyedMount.Bytes(s_longTarget))).SizeBytes);
        mount.Ok(mount.Files.LinkAsync(s_root, file, drive.Top, "hard"u8));
        mount.Ok(mount.Files.MknodAsync(s_root, directory, "fifo"u8, ModeBits.Fifo, 0));
        Assert.Equal(Errno.Ok, mount.SetXattr(file, "user.secret-key", "secret-value"));
        Assert.Equal(Errno.Ok, mount.SetXattr(file, "trusted.visible", "plain-value"));
        Assert.Equal(Errno.Ok, mount.Rename(directory, "secret-name", drive.Top, "secret-moved"));
        OpenFile unnamed = mount.Ok(mount.Files.CreateTmpFileAsync(s_root, directory, 0x1a4, OpenMode.ReadWrite));
        mount.Write(unnamed, 0, "secret-temporary"u8);
        mount.Ok(mount.Files.LinkAsync(s_root, unnamed.Handle, directory, "named"u8));
        mount.Close(unnamed);

        KeyedMount other = drive.MountWithGrant();
        Assert.Equal(["hard", "secret-directory", "secret-moved"], other.List(drive.Top));
        Assert.Equal(["far", "fifo", "link", "named", s_longName], other.List(directory));
        Assert.Equal(["secret-content", "secret-content", "long", "secret-temporary"], [other.Text(drive.Top, "hard"),
            other.Text(drive.Top, "secret-moved"), other.Text(directory, s_longName), other.Text(directory, "named")]);
        Assert.Equal(("secret-target", s_longTarget),
            (other.Target(directory, "link"), other.Target(directory, "far")));
        Assert.Equal(["trusted.visible=plain-value", "user.secret-key=secret-value"], other.Xattrs(file));
        Assert.Equal(Errno.ENAMETOOLONG, other.Find(directory, s_longName + "n").Error);
        Assert.Equal((true, false), (drive.StateContains("plain-value"), drive.StateContains("secret")));
        Assert.Equal(0, mount.Timed.Mutator.Mispredicted);
        drive.AssertConsistent();
    }

    [Fact]
    public void A_user_who_may_not_read_a_file_gets_the_names_of_its_attributes_but_no_values()
    {
        using EncryptedDrive drive = new();
        KeyedMount mount = drive.Owner;
        FileHandle file = mount.Ok(mount.Files.CreateAsync(s_root, drive.Top, "f"u8, 0x180, OpenMode.ReadWrite)).Handle;
        Assert.Equal(Errno.Ok, mount.SetXattr(file, "user.a", "value"));
        Caller other = new(1000, 1000);
        byte[] room = new byte[FileLimits.MaxExtendedBytes];

        Assert.Equal("user.a\0"u8, room.AsSpan(0, mount.Ok(mount.Files.ListXattrAsync(other, file, room))));
        Assert.Equal(Errno.EACCES, drive.Drive.Wait(mount.Files.GetXattrAsync(other, file, "user.a"u8, room)).Error);
    }

    [Fact]
    public void A_directory_with_many_long_names_lists_and_loses_them_all()
    {
        using EncryptedDrive drive = new(delegates: true);
        string[] names = [.. Enumerable.Range(0, 400).Select(i => $"{i:d3}".PadRight(3 + (i * 7 % 253), 'x'))];
        Array.ForEach(names, name => drive.Owner.Save(drive.Top, name, ""));

        KeyedMount other = drive.MountWithGrant();
        Assert.Equal(names, other.List(drive.Top));
        drive.AssertConsistent();
        Array.ForEach(names, name => other.Ok(other.Files.UnlinkAsync(s_root, drive.Top, KeyedMount.Bytes(name))));
        Assert.Empty(drive.Owner.List(drive.Top));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Moves_and_links_across_the_boundary_give_EXDEV_unless_mv_would_then_decrypt(bool delegates)
    {
        using EncryptedDrive drive = new(delegates);
        KeyedMount mount = drive.Owner;
        FileHandle second = mount.Mkdir(FileHandle.Root, "second");
        Assert.Equal(Errno.Ok, mount.Enable(second, drive.Recovery));
        FileHandle inside = mount.Save(drive.Top, "in", ""), outside = mount.Save(FileHandle.Root, "out", "");

        Assert.All((Errno[])
        [
            mount.Rename(FileHandle.Root, "out", drive.Top, "x"),
            mount.Rename(drive.Top, "in", second, "x"), mount.Rename(FileHandle.Root, "second", drive.Top, "x"),
            drive.Drive.Wait(mount.Files.LinkAsync(s_root, inside, FileHandle.Root, "x"u8)).Error,
            drive.Drive.Wait(mount.Files.LinkAsync(s_root, outside, drive.Top, "x"u8)).Error,
        ], status => Assert.Equal(Errno.EXDEV, status));
        Assert.Equal(Errno.EPERM, mount.Rename(drive.Top, "in", FileHandle.Root, "x"));
        Assert.Equal(Errno.Ok, mount.Rename(FileHandle.Root, "private", mount.Mkdir(FileHandle.Root, "d"), "moved"));
        Assert.Equal(["in"], mount.List(drive.Top));
    }

    [Fact]
    public void A_mount_without_the_key_sends_no_plaintext_and_can_only_remove()
    {
        using EncryptedDrive drive = new();
        FileHandle file = drive.Owner.Save(drive.Top, s_longName, "text");
        KeyedMount other = drive.Mount(delegates: true);
        string stored = Assert.Single(other.List(drive.Top));
        Assert.Equal((StoredName.MaxBytes, 4UL), (stored.Length, other.Find(drive.Top, stored).Value.SizeBytes));
        drive.Drive[1].Log.Clear();

        Assert.All((Errno[])
        [
            other.Find(drive.Top, "plain").Error, other.TryCreate(drive.Top, "plain").Error,
            other.Rename(drive.Top, stored, drive.Top, "plain"), other.SetXattr(file, "user.a", "plain"),
            drive.Drive.Wait(other.Files.OpenAsync(s_root, file, OpenMode.Read)).Error,
            drive.Drive.Wait(other.Files.OpenAsync(s_root, file, OpenMode.Write | OpenMode.Truncate)).Error,
            drive.Drive.Wait(other.Files.CreateTmpFileAsync(s_root, drive.Top, 0x1a4, OpenMode.Write)).Error,
        ], status => Assert.Equal(Errno.ENOKEY, status));
        Assert.Empty(drive.Drive[1].Log.Except([FileOp.GetAttr, FileOp.KeepOpen]));
        Assert.Equal("text", drive.Owner.Text(drive.Top, s_longName));

        other.Ok(other.Files.UnlinkAsync(s_root, drive.Top, KeyedMount.Bytes(stored)));
        other.Ok(other.Files.RmdirAsync(s_root, FileHandle.Root, "private"u8));
        Assert.Empty(drive.Owner.List(FileHandle.Root));
    }

    [Fact]
    public void The_replicas_refuse_the_operations_of_an_earlier_release()
    {
        using EncryptedDrive drive = new();
        FileHandle file = drive.Owner.Save(drive.Top, "f", new byte[10_000]);
        FileHandle plain = drive.Raw.HandleFrom(Ops.Create(FileHandle.Root, "plain"));
        string wellFormed = "B" + new string('A', 64);
        const SetAttrMask Size = SetAttrMask.Size | SetAttrMask.StoredSize;
        byte[] sizeOfOne = [.. BitConverter.GetBytes((uint)Size), .. new byte[12], 1, .. new byte[23]];

        Assert.All((byte[][])
        [
            Ops.Lookup(drive.Top, "x"), Ops.Create(drive.Top, "x"), Ops.Mkdir(drive.Top, "x"),
            Ops.Create(drive.Top, wellFormed), Ops.Link(file, drive.Top, "x"), Ops.Write(file, 0, new byte[4096]),
            Ops.On(FileOp.Symlink, drive.Top, [.. Ops.Name(wellFormed), .. Ops.Name("target")]),
            Ops.On(FileOp.CreateUnnamed, drive.Top, new byte[4]), Ops.On(FileOp.SetAttr, file, sizeOfOne),
            Ops.SetAttr(file, SetAttrMask.Size), Ops.On(FileOp.SetExtended, file, [.. Ops.Name("user.a"), 0, 1]),
            Ops.On(FileOp.Allocate, file, [.. new byte[8], 1, 0, 0, 0, (byte)AllocateChange.Free]),
        ], operation => Assert.Equal(Errno.ENOKEY, drive.Status(operation)));
        Assert.All((byte[][])
        [
            Ops.Link(plain, drive.Top, wellFormed),
            Ops.On(FileOp.Rename, FileHandle.Root,
                [.. Ops.Name("plain"), .. BitConverter.GetBytes(drive.Top.Packed), .. Ops.Name(wellFormed),
                .. new byte[6]]),
            Ops.On(FileOp.Copy, file,
                [.. new byte[8], .. BitConverter.GetBytes(plain.Packed), .. new byte[8], 1, 0, 0, 0]),
        ], operation => Assert.Equal(Errno.EXDEV, drive.Status(operation)));
        Assert.Equal(Errno.EPERM, drive.Status(
            Ops.On(FileOp.SetExtended, drive.Top, [.. Ops.Name("system.bfs.keyring"), (byte)ExtendedChange.Remove])));
    }

    [Fact]
    public void A_mount_that_knew_the_directory_as_plain_follows_its_encryption()
    {
        using EncryptedDrive drive = new();
        KeyedMount other = drive.Mount();
        FileHandle directory = other.Mkdir(FileHandle.Root, "later");
        Assert.Equal(Errno.Ok, drive.Owner.Enable(directory, drive.Recovery));
        drive.Owner.Ok(drive.Owner.Files.Keyrings.GrantAsync(EncryptedDrive.Root, directory, other.PublicKey,
            call: null));

        other.Close(other.TryCreate(directory, "first").Value);
        Assert.Equal(["first"], drive.Owner.List(directory));
    }

    [Fact]
    public void A_name_like_those_of_a_restore_is_encrypted_too()
    {
        using EncryptedDrive drive = new();
        drive.Owner.Mkdir(drive.Top, ".restore-2024-01");

        Assert.Equal([".restore-2024-01"], drive.Owner.List(drive.Top));
        Assert.False(drive.StateContains(".restore-2024-01"));
    }

    [Fact]
    public void A_forged_name_is_left_out_and_the_listing_ends_with_EIO()
    {
        using EncryptedDrive drive = new();
        string[] names = [.. Enumerable.Range(0, 10).Select(i => $"{i}")];
        Array.ForEach(names, name => drive.Owner.Save(drive.Top, name, ""));
        drive.Raw.Succeed([.. Ops.Create(drive.Top, "B" + new string('A', 64)), .. new byte[8]]);

        Assert.Equal(names, drive.Owner.List(drive.Top, end: Errno.EIO));
    }

    [Fact]
    public void Only_an_empty_plain_directory_is_encrypted_and_only_by_its_owner()
    {
        using EncryptedDrive drive = new();
        KeyedMount mount = drive.Owner;
        FileHandle labelled = mount.Mkdir(FileHandle.Root, "labelled"), empty = mount.Mkdir(FileHandle.Root, "empty");
        Assert.Equal(Errno.Ok, mount.SetXattr(labelled, "user.a", "b"));

        Assert.Equal([Errno.ENOTEMPTY, Errno.ENOTEMPTY, Errno.EEXIST, Errno.EEXIST],
            ((FileHandle[])[FileHandle.Root, labelled, drive.Top, mount.Mkdir(drive.Top, "below")])
                .Select(directory => mount.Enable(directory, drive.Recovery)));
        Assert.Equal(Errno.EPERM, drive.Drive.Wait(
            mount.Files.Keyrings.EnableAsync(new Credentials(7, 7, []), empty, mount.PublicKey, call: null)));
        Assert.DoesNotContain([FileHandle.Root, labelled, empty], directory => drive.Stored(directory).IsEncrypted);
    }
}
