using System.Text;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.WriteBack;
using BfsCore;
using BfsDrive.Encryption;
using BfsDrive.Protocol;
using BfsSim;
using BfsTests.Fuse;
using FileAttributes = BfsDrive.Protocol.FileAttributes;

namespace BfsTests.Encrypted;

/// <summary>Grants, new keys, rewrites and restores of an encrypted directory.</summary>
public sealed class RevocationTests
{
    private static readonly Caller s_root = KeyedMount.Root;

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void After_a_revocation_all_mounts_write_under_the_new_key_and_find_the_old_names(bool delegates)
    {
        using EncryptedDrive drive = new(delegates);
        KeyedMount kept = drive.MountWithGrant(delegates), revoked = drive.MountWithGrant();
        FileHandle directory = drive.Owner.Mkdir(drive.Top, "d"), old = drive.Owner.Save(directory, "old", "one");
        drive.Owner.Save(directory, "replaced", "");
        OpenFile stillOpen = kept.Timed.Open(old), ofRevoked = revoked.Timed.Open(old);

        drive.RevokeAllBut(kept);
        drive.Drive.Idle(1.01);
        kept.Write(stillOpen, 3, " two"u8);
        kept.Close(stillOpen);
        kept.Save(directory, "new", "three");
        kept.Save(directory, "temporary", "four");
        Assert.Equal(Errno.Ok, kept.Rename(directory, "temporary", directory, "replaced"));

        Assert.Equal(Errno.EEXIST, drive.Owner.TryCreate(directory, "old").Error);
        Assert.Equal(["new", "old", "replaced"], drive.Owner.List(directory));
        Assert.Equal(["three", "one two", "four"], drive.Owner.List(directory).Select(name =>
            drive.Owner.Text(directory, name)));
        Assert.Equal("BBC", string.Concat(revoked.List(directory).Select(name => name[0])));
        Assert.Equal(Errno.ENOKEY, revoked.TryRead(ofRevoked, 0, 7).Error);
        Assert.Equal(Errno.ENOKEY, drive.Drive.Wait(revoked.Files.WriteAsync(ofRevoked, 0, "x"u8, keepSetId: false)));
    }

    [Fact]
    public void A_mount_that_only_writes_pages_of_a_map_follows_a_new_key()
    {
        using EncryptedDrive drive = new();
        KeyedMount kept = drive.MountWithGrant();
        drive.MountWithGrant();
        OpenFile file = kept.Timed.Create("f", drive.Top);
        drive.RevokeAllBut(kept);
        drive.Drive.Idle(1.01);

        kept.Ok(kept.Files.WritePagesAsync(file, 0, new byte[4096], keepSetId: false));
        kept.Close(file);

        Assert.Equal(2, FileCipher.KeyOf(drive.StoredBlock(file.Handle, 0)));
    }

    [Fact]
    public void A_mount_that_has_missed_a_new_key_creates_no_second_file_of_one_name()
    {
        using EncryptedDrive drive = new();
        KeyedMount late = drive.MountWithGrant(adjust: ChunkedDrive.Soft);
        drive.MountWithGrant();
        FileHandle directory = drive.Owner.Mkdir(drive.Top, "d");
        Assert.Equal(Errno.ENOENT, late.Find(directory, "f").Error);

        drive.RevokeAllBut(late);
        drive.Owner.Save(directory, "f", "text");

        Assert.Equal(Errno.EEXIST, late.TryCreate(directory, "f").Error);
        Assert.Equal("text", late.Text(directory, "f"));
    }

    [Theory]
    [InlineData(ChunkedDrive.Pages)]
    [InlineData(ChunkedDrive.Coded)]
    public void A_rewrite_leaves_nothing_under_the_old_key_and_keeps_content_and_times(int layout)
    {
        using EncryptedDrive drive = new(layout: layout);
        KeyedMount mount = drive.Owner, revoked = drive.MountWithGrant();
        byte[] data = ChunkedDrive.Data((2 << 20) + 77);
        FileHandle file = mount.Save(drive.Top, "f", data);
        mount.Ok(mount.Files.SymlinkAsync(s_root, drive.Top, "link"u8, "target"u8));
        Assert.Equal(Errno.Ok, mount.SetXattr(file, "user.a", "b"));
        Assert.Equal(Errno.Ok, mount.SetXattr(drive.Top, "user.c", "d"));
        long[] Times() => [.. ((FileHandle[])[drive.Top, file, mount.HandleOf(drive.Top, "link")]).Select(one =>
            drive.Stored(one).MtimeNanos)];
        long[] before = Times();

        drive.RevokeAllBut();
        mount.Rewrite(drive.Top, isDirectory: true);
        mount.Rewrite(file, isDirectory: false);

        Assert.Equal(before, Times());
        Assert.Equal(["f", "link"], mount.List(drive.Top));
        Assert.True(data.AsSpan().SequenceEqual(mount.Content(file)));
        Assert.Equal(["target", "user.a=b", "user.c=d"], [mount.Target(drive.Top, "link"), .. mount.Xattrs(file),
            .. mount.Xattrs(drive.Top)]);
        Assert.All(revoked.List(drive.Top), name => Assert.Equal('C', name[0]));
        Assert.All(Enumerable.Range(0, data.Length / EncryptedBlocks.PlainBytes + 1),
            index => Assert.Equal(2, FileCipher.KeyOf(drive.StoredBlock(file, index))));
        Assert.Equal(2, drive.Stored(mount.HandleOf(drive.Top, "link")).Encryption.FirstKey);
        Assert.All((FileHandle[])[file, drive.Top], one => Assert.Equal(2,
            StoredName.KeyOfAttribute(drive.Raw.Succeed(Ops.On(FileOp.ListExtended, one)).AsSpan()[..^1])));
        drive.AssertConsistent();
    }

    [Fact]
    public void After_a_rewrite_no_name_is_sent_under_the_old_key_until_a_restore_brings_such_names_back()
    {
        using EncryptedDrive drive = new();
        KeyedMount mount = drive.Owner;
        drive.MountWithGrant();
        mount.Save(drive.Top, "old", "text");
        mount.SetXattr(drive.Top, "user.a", "b");
        uint snapshot = drive.Drive.TakeSnapshot("s", client: 2);
        drive.RevokeAllBut();
        EncryptionMark mark = drive.Stored(drive.Top).Encryption;
        KeyChain keys = mount.Ok(mount.Files.Keyrings.DescribeAsync(EncryptedDrive.Root, drive.Top, call: null))
            .Keyring!.Open(mark, drive.Recovery)!;
        // Otherwise a cached listing answers.
        drive.Drive.Own.HasLease = false;
        bool LookupUsesOldKey(string name)
        {
            (byte[] old, bool isSent) = (keys[1].EncryptName(mark.Salt, KeyedMount.Bytes(name)), false);
            drive.Drive.Own.Sending = operation => isSent |= operation.Span.IndexOf(old) >= 0;
            drive.Drive.Idle(2);
            Assert.Equal(Errno.ENOENT, mount.Find(drive.Top, name).Error);
            return isSent;
        }

        Assert.True(LookupUsesOldKey("before"));
        mount.Rewrite(drive.Top, isDirectory: true);
        // A further grant keeps the first key.
        mount.Ok(mount.Files.Keyrings.GrantAsync(EncryptedDrive.Root, drive.Top,
            RecoveryKey.Generate(new SimRandom(5)).CreatePair().PublicKey, call: null));
        Assert.False(LookupUsesOldKey("after"));
        Assert.Equal(Errno.Ok, drive.Restore(snapshot));
        drive.Drive.Idle(2);
        Assert.Equal(["text", "user.a=b"], [mount.Text(drive.Top, "old"), .. mount.Xattrs(drive.Top)]);
    }

    [Fact]
    public void A_power_failure_between_the_steps_of_a_rewrite_hides_no_name()
    {
        using EncryptedDrive drive = new();
        KeyedMount mount = drive.Owner;
        drive.MountWithGrant();
        string[] names = [.. Enumerable.Range(0, 200).Select(i => $"{i}".PadRight(255, 'n'))];
        Array.ForEach(names, name => mount.Mkdir(drive.Top, name));
        drive.RevokeAllBut();
        OpenFile directory = mount.Files.OpenDirectory(s_root, drive.Top);
        ulong next = mount.Ok(mount.Files.RewriteKeysAsync(directory, 0, call: null)).Next;
        Assert.InRange(next, 1UL, RewriteStep.End - 1);

        drive.Drive.LosePower();
        while (next is not (0 or RewriteStep.End))
        {
            next = mount.Ok(mount.Files.RewriteKeysAsync(directory, next, call: null)).Next;
        }

        Assert.All(names, name => Assert.Equal(Errno.Ok, mount.Find(drive.Top, name).Error));
    }

    [Fact]
    public void A_rewrite_finds_an_old_link_in_a_new_directory()
    {
        using EncryptedDrive drive = new();
        KeyedMount mount = drive.Owner;
        drive.MountWithGrant();
        mount.Ok(mount.Files.SymlinkAsync(s_root, drive.Top, "link"u8, "target"u8));
        drive.RevokeAllBut();
        FileHandle directory = mount.Mkdir(drive.Top, "d");
        Assert.Equal(Errno.Ok, mount.Rename(drive.Top, "link", directory, "link"));

        mount.Rewrite(directory, isDirectory: true);

        Assert.Equal(2, drive.Stored(mount.HandleOf(directory, "link")).Encryption.FirstKey);
    }

    [Fact]
    public void A_user_who_may_not_grant_cannot_have_the_key_wrapped_and_sent()
    {
        using EncryptedDrive drive = new();
        byte[] own = RecoveryKey.Generate(new SimRandom(5)).CreatePair().PublicKey;
        byte[] fingerprint = Keyring.FingerprintOf(own);
        bool isSent = false;
        drive.Drive.Own.Sending = operation => isSent |= operation.Span.IndexOf(fingerprint) >= 0;
        Errno GrantAs(uint uid) => drive.Drive.Wait(
            drive.Owner.Files.Keyrings.GrantAsync(new Credentials(uid, uid, []), drive.Top, own, call: null));

        Assert.Equal((Errno.EPERM, false), (GrantAs(7), isSent));
        Assert.Equal((Errno.Ok, true), (GrantAs(0), isSent));
    }

    [Fact]
    public void An_attribute_under_an_earlier_key_is_found_replaced_and_removed()
    {
        using EncryptedDrive drive = new();
        KeyedMount mount = drive.Owner;
        drive.MountWithGrant();
        FileHandle file = mount.Save(drive.Top, "f", "");
        Array.ForEach(["user.a", "user.b", "user.c"], name => mount.SetXattr(file, name, "old"));
        drive.RevokeAllBut();

        Assert.Equal([Errno.EEXIST, Errno.Ok, Errno.Ok, Errno.ENODATA], (Errno[])
        [
            mount.SetXattr(file, "user.a", "new", ExtendedChange.Create),
            mount.SetXattr(file, "user.b", "new", ExtendedChange.Replace),
            mount.SetXattr(file, "user.c", "", ExtendedChange.Remove),
            mount.SetXattr(file, "user.c", "new", ExtendedChange.Replace),
        ]);
        Assert.Equal(["user.a=old", "user.b=new"], mount.Xattrs(file));
    }

    [Fact]
    public void Only_the_right_recovery_key_unlocks_and_it_survives_revocations()
    {
        using EncryptedDrive drive = new();
        drive.MountWithGrant();
        drive.RevokeAllBut();
        drive.Owner.Save(drive.Top, "f", "text");
        KeyedMount other = drive.Mount();
        Outcome<Errno> Unlock(RecoveryKey key) =>
            drive.Drive.Wait(other.Files.Keyrings.UnlockAsync(EncryptedDrive.Root, drive.Top, key, call: null));
        long before = drive.Stored(drive.Top).CtimeNanos;

        Assert.Equal(Errno.ENOKEY, Unlock(RecoveryKey.Generate(new SimRandom(9))).Error);
        Assert.Equal(before, drive.Stored(drive.Top).CtimeNanos);
        Assert.Equal(new Outcome<Errno>(Errno.Ok, Errno.Ok), Unlock(drive.Recovery));
        Assert.Equal("text", other.Text(drive.Top, "f"));
        Assert.True(other.Ok(other.Files.Keyrings.DescribeAsync(EncryptedDrive.Root, drive.Top, call: null)).Keyring!
            .Grants(other.PublicKey));
    }

    [Fact]
    public void A_full_keyring_takes_no_grant_but_still_a_revocation()
    {
        using EncryptedDrive drive = new();
        SimRandom random = new(4);
        Errno Grant() => drive.Drive.Wait(drive.Owner.Files.Keyrings.GrantAsync(EncryptedDrive.Root, drive.Top,
            RecoveryKey.Generate(random).CreatePair().PublicKey, call: null));

        Assert.All(Enumerable.Range(0, 55), _ => Assert.Equal(Errno.Ok, Grant()));
        Assert.Equal(Errno.EMLINK, Grant());
        drive.RevokeAllBut();
        Assert.Equal(2, drive.Stored(drive.Top).Encryption.Key);
    }

    [Fact]
    public void A_restore_brings_back_a_removed_directory_without_the_key()
    {
        using EncryptedDrive drive = new(layout: ChunkedDrive.Coded);
        KeyedMount mount = drive.Owner, keyless = drive.Mount();
        byte[] data = ChunkedDrive.Data((1 << 20) + 50_000);
        string name = new('n', 255), target = new('t', 4095);
        FileHandle directory = mount.Mkdir(drive.Top, "d");
        Assert.Equal(Errno.Ok, mount.SetXattr(mount.Save(directory, name, data), "user.a", "b"));
        mount.Ok(mount.Files.SymlinkAsync(s_root, directory, "link"u8, KeyedMount.Bytes(target)));
        uint snapshot = drive.Drive.TakeSnapshot("s", client: 2);
        string stored = keyless.List(drive.Top)[0];
        Array.ForEach(keyless.List(directory), one =>
            keyless.Ok(keyless.Files.UnlinkAsync(s_root, directory, KeyedMount.Bytes(one))));
        keyless.Ok(keyless.Files.RmdirAsync(s_root, drive.Top, KeyedMount.Bytes(stored)));
        keyless.Ok(keyless.Files.RmdirAsync(s_root, FileHandle.Root, "private"u8));

        FileHandle past = mount.HandleOf(mount.HandleOf(SnapshotWire.HandleOf(snapshot, 1), "private"), "d");
        Assert.True(data.AsSpan().SequenceEqual(mount.Content(mount.HandleOf(past, name))));
        Assert.Equal(Errno.Ok, drive.Restore(snapshot, $"private/{stored}"));

        FileHandle restored = mount.HandleOf(mount.HandleOf(FileHandle.Root, "private"), "d");
        Assert.True(data.AsSpan().SequenceEqual(mount.Content(mount.HandleOf(restored, name))));
        Assert.Equal([target, "user.a=b"],
            [mount.Target(restored, "link"), .. mount.Xattrs(mount.HandleOf(restored, name))]);
        mount.Save(restored, "new", "text");
    }

    [Fact]
    public void A_restore_undoes_changes_but_no_revocation()
    {
        using EncryptedDrive drive = new();
        KeyedMount mount = drive.Owner, revoked = drive.MountWithGrant();
        FileHandle changed = mount.Save(drive.Top, "changed", "one");
        mount.Save(drive.Top, "replaced", "two");
        uint snapshot = drive.Drive.TakeSnapshot("s", client: 2);
        mount.Truncate(changed, 1);
        mount.Save(drive.Top, "temporary", "new");
        Assert.Equal(Errno.Ok, mount.Rename(drive.Top, "temporary", drive.Top, "replaced"));
        drive.RevokeAllBut();
        mount.Save(drive.Top, "added", "");

        Assert.Equal(Errno.Ok, drive.Restore(snapshot));

        Assert.Equal(["changed", "replaced"], mount.List(drive.Top));
        Assert.Equal(("one", "two"), (mount.Text(drive.Top, "changed"), mount.Text(drive.Top, "replaced")));
        drive.Drive.Idle(1.01);
        Assert.Equal(Errno.ENOKEY, revoked.Find(drive.Top, "changed").Error);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_restore_from_before_the_encryption_needs_force_and_refuses_the_root(bool isRoot)
    {
        using EncryptedDrive drive = new();
        KeyedMount mount = drive.Owner;
        FileHandle directory = isRoot ? FileHandle.Root : mount.Mkdir(FileHandle.Root, "d");
        mount.Ok(mount.Files.RmdirAsync(s_root, FileHandle.Root, "private"u8));
        mount.Save(directory, "plain", "one");
        uint snapshot = drive.Drive.TakeSnapshot("s", client: 2);
        mount.Ok(mount.Files.UnlinkAsync(s_root, directory, "plain"u8));
        Assert.Equal(Errno.Ok, mount.Enable(directory, drive.Recovery));
        mount.Save(directory, "secret", "two");

        Assert.Equal(Errno.EXDEV, drive.Restore(snapshot, isRoot ? "plain" : "d/plain"));
        Assert.Equal(Errno.EXDEV, drive.Restore(snapshot));
        Assert.Equal(["secret"], mount.List(directory));
        Assert.Equal(isRoot ? Errno.EXDEV : Errno.Ok, drive.Restore(snapshot, options: RestoreOptions.Force));

        Assert.Equal([isRoot ? "secret" : "d"], mount.List(FileHandle.Root));
        drive.Pins.Remove("d");
        Assert.Equal([isRoot ? "secret" : "plain"],
            mount.List(isRoot ? directory : mount.HandleOf(FileHandle.Root, "d")));
    }

    [Fact]
    public void Two_copies_that_a_restore_of_version_9_has_made_take_no_writes_while_their_keys_differ()
    {
        using EncryptedDrive drive = new(version: 9);
        KeyedMount mount = drive.Owner;
        drive.MountWithGrant();
        mount.Mkdir(drive.Top, "d");
        uint snapshot = drive.Drive.TakeSnapshot("s", client: 2);
        drive.RevokeAllBut();
        Assert.Equal(Errno.Ok, mount.Rename(FileHandle.Root, "private", FileHandle.Root, "old"));
        Assert.Equal(Errno.Ok, drive.Restore(snapshot, "private"));
        drive.Drive.Version = ProtocolVersion.Latest;
        drive.Pins.Remove("private");
        FileHandle copy = mount.HandleOf(mount.HandleOf(FileHandle.Root, "private"), "d");

        Assert.Equal(Errno.ENOKEY, mount.TryCreate(copy, "f").Error);
        mount.Ok(mount.Files.RmdirAsync(s_root, drive.Top, "d"u8));
        mount.Ok(mount.Files.RmdirAsync(s_root, FileHandle.Root, "old"u8));
        Assert.Equal(1, FileCipher.KeyOf(drive.StoredBlock(mount.Save(copy, "f", "text"), 0)));
    }
}
