using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsCore;
using BfsDrive.Encryption;
using BfsDrive.Protocol;
using BfsDrive.Sessions;
using BfsReplica.FileService.Storage;
using BfsSim;
using Caller = BfsClient.Mount.Vfs.Caller;

namespace BfsTests.Encrypted;

/// <summary>The replicas guard keyrings and keep them, and mounts replace the keys of former clients.</summary>
public sealed class KeyringTests
{
    private static readonly Caller s_anna = new(7, 7);

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void The_first_write_after_a_client_has_left_starts_a_key_for_the_others(bool delegates)
    {
        using EncryptedDrive drive = new(delegates);
        KeyedMount mount = drive.Owner, kept = drive.MountWithGrant(), gone = drive.MountWithGrant();
        OpenFile file = mount.Timed.Create("open", drive.Top);

        drive.Drive.SetClient(2, publicKey: null);
        drive.Drive.Idle(1);
        mount.Write(file, 0, "text"u8);
        mount.Close(file);

        Assert.Equal("text", kept.Text(drive.Top, "open"));
        Assert.Equal(2, FileCipher.KeyOf(drive.StoredBlock(file.Handle, 0)));
        Assert.False(mount.KeyringOf(drive.Top).Grants(gone.PublicKey));
    }

    [Theory]
    [InlineData(0x1ffu, Errno.Ok)]
    [InlineData(0x1edu, Errno.ENOKEY)]
    internal void A_user_starts_that_key_only_with_the_permission_to_write_in_the_root(uint mode, Errno expected)
    {
        using EncryptedDrive drive = new();
        KeyedMount laptop = drive.MountWithGrant(adjust: options => options with { Self = s_anna });
        drive.MountWithGrant();
        FileHandle own = drive.Owner.Mkdir(drive.Top, "anna");
        drive.Raw.Succeed(Ops.SetAttr(drive.Top, SetAttrMask.Mode, mode));

        drive.Drive.SetClient(2, publicKey: null);
        drive.Drive.Idle(1);

        Assert.Equal(expected, drive.Drive.Wait(laptop.Files.MkdirAsync(s_anna, own, "d"u8, 0x1ed)).Error);
        Assert.Equal(Errno.EPERM, drive.Drive.Wait(laptop.Files.Keyrings.RotateAsync(new Credentials(7, 7, []),
            drive.Top, laptop.KeyringOf(drive.Top).Layout.Serial, [Keyring.FingerprintOf(drive.Owner.PublicKey)],
            recoveryPublicKey: null, call: null)));
    }

    [Fact]
    public void Only_a_holder_of_the_newest_key_changes_a_keyring_and_no_grant_goes_without_a_new_key()
    {
        using EncryptedDrive drive = new();
        EncryptionMark mark = drive.Stored(drive.Top).Encryption;
        Keyring first = drive.Owner.KeyringOf(drive.Top);
        drive.RevokeAllBut();
        Keyring present = drive.Owner.KeyringOf(drive.Top);
        KeyChain keys = present.Open(mark, drive.Recovery)!;
        Keyring next = present.WithKey(keys, DirectoryKey.Generate(3, new SimRandom(3)), []);
        Keyring withoutGrants = first.WithGrant(new KeyChain([keys[1]]), drive.Owner.PublicKey)
            .WithKey(new KeyChain([keys[1]]), keys[2], []);
        FileHandle empty = drive.Owner.Mkdir(FileHandle.Root, "empty");
        Errno Set(FileHandle root, Keyring keyring, int signer, FileHandle? signedFor = null) => drive.Status(
            Ops.On(FileOp.SetKeyring, root, keyring.ToArguments(signedFor ?? root, mark, keys[signer])));

        Assert.Equal(Errno.ENOKEY, Set(drive.Top, next, signer: 1));
        Assert.Equal(Errno.ENOKEY, Set(drive.Top, next, signer: 2, signedFor: empty));
        Assert.Equal(Errno.EINVAL,
            drive.Status(Ops.On(FileOp.SetKeyring, drive.Top, [.. mark.ToArchive(), .. next.Bytes])));
        Assert.Equal(Errno.EINVAL, Set(drive.Top, withoutGrants, signer: 2));
        Assert.Equal(Errno.EEXIST, Set(empty, first, signer: 1));
        Assert.Equal(Errno.Ok, Set(drive.Top, next, signer: 2));
    }

    [Fact]
    public void A_new_recovery_key_opens_everything_and_the_old_one_nothing_new()
    {
        using EncryptedDrive drive = new(sizeBytes: 8 << 20);
        drive.Owner.Save(drive.Top, "old", "one");
        drive.Drive.TakeSnapshot("s", client: 2);
        var later = RecoveryKey.Generate(new SimRandom(2));
        Assert.Equal(Errno.Ok, drive.Owner.Rotate(drive.Top, revoked: [], later));
        drive.MountWithGrant().Save(drive.Top, "new", "two");
        drive.RevokeAllBut();
        using SavedDrive saved = new(drive.Drive);
        using TempDirectory work = new();
        File.WriteAllBytes(work.File("a.tar"), new Rescued(saved.Replica).Archive);

        Assert.Null(drive.Owner.KeyringOf(drive.Top).Open(drive.Stored(drive.Top).Encryption, drive.Recovery));
        Assert.Equal("one", new Rescued([saved.Replica], snapshot: "s", keys: [later]).Text("private/old"));
        Assert.Equal("onetwo", Shell.Run(work.Path, $"echo {later.ToText()} | '{Repository.Root}/scripts/"
            + "decrypt-archive.py' a.tar out; cat out/private/old out/private/new"));
    }

    [Fact]
    public void A_removed_directory_comes_back_with_its_last_keyring_and_never_twice()
    {
        using EncryptedDrive drive = new();
        KeyedMount mount = drive.Owner;
        drive.MountWithGrant();
        uint snapshot = drive.Drive.TakeSnapshot("s", client: 2);
        drive.RevokeAllBut();
        byte[] last = mount.KeyringOf(drive.Top).Bytes.ToArray();

        Assert.Equal(Errno.Ok, mount.Rename(FileHandle.Root, "private", FileHandle.Root, "away"));
        Assert.Equal(Errno.EEXIST, drive.Restore(snapshot, "private", RestoreOptions.Force));
        Assert.Equal(Errno.Ok, mount.Rmdir(FileHandle.Root, "away"));
        // Its record must not go to another directory.
        Assert.Equal(Errno.Ok, mount.Enable(mount.Mkdir(FileHandle.Root, "other"), drive.Recovery));
        Assert.Equal(Errno.Ok, drive.Restore(snapshot, "private"));

        Assert.Equal(last, mount.KeyringOf(mount.HandleOf(FileHandle.Root, "private")).Bytes);
    }

    [Fact]
    public void A_cluster_founded_on_a_backup_writes_under_no_key_that_was_granted_after_it()
    {
        using EncryptedDrive drive = new(canLosePower: false);
        using SavedDrive backup = new(drive.Drive);
        drive.MountWithGrant().Timed.Unmount();
        drive.Owner.Timed.Unmount();
        backup.FoundOn(drive.Drive);
        KeyedMount mount = new(drive.Drive, drive.Owner.PublicKey, drive.Owner.Timed.MountAgain());
        FileHandle top = mount.HandleOf(FileHandle.Root, "private");

        mount.Save(top, "first", "text");
        FileHandle file = mount.Save(top, "second", "text");

        Assert.Equal((2, 2), (mount.KeyringOf(top).Layout.Keys, FileCipher.KeyOf(drive.StoredBlock(file, 0))));
    }

    [Fact]
    public void A_restore_refuses_a_snapshot_whose_keys_a_restore_of_version_9_has_lost()
    {
        using EncryptedDrive drive = new(version: 9);
        KeyedMount mount = drive.Owner;
        uint monday = drive.Drive.TakeSnapshot("monday", client: 2);
        drive.RevokeAllBut();
        mount.Mkdir(drive.Top, "new");
        uint friday = drive.Drive.TakeSnapshot("friday", client: 2);
        Assert.Equal(Errno.Ok, mount.Rmdir(drive.Top, "new"));
        Assert.Equal(Errno.Ok, mount.Rmdir(FileHandle.Root, "private"));
        Assert.Equal(Errno.Ok, drive.Restore(monday));
        drive.Pins.Remove("private");
        FileHandle top = mount.HandleOf(FileHandle.Root, "private");
        Assert.Equal(Errno.Ok, mount.Rotate(top, revoked: []));
        drive.Drive.Version = ProtocolVersion.Latest;

        Assert.Equal(Errno.ENOKEY, drive.Restore(friday, options: RestoreOptions.Force));

        Assert.Equal(Errno.Ok, mount.Rmdir(FileHandle.Root, "private"));
        Assert.Equal(Errno.Ok, drive.Restore(friday));
        Assert.Equal(RestoreNoteKind.EarlierGrants, Assert.Single(RestoreNotes.Read(drive.Drive.Service.Volume)).Kind);
        drive.Pins.Remove("private");
        Assert.Equal(["new"], mount.List(mount.HandleOf(FileHandle.Root, "private")));
    }

    [Fact]
    public void An_upgrade_finds_the_encrypted_directories_and_their_former_clients()
    {
        using EncryptedDrive drive = new(version: 9);
        KeyedMount mount = drive.Owner;
        drive.MountWithGrant();
        FileHandle second = mount.Mkdir(mount.Mkdir(FileHandle.Root, "home"), "anna");
        Assert.Equal(Errno.Ok, mount.Enable(second, drive.Recovery));
        EncryptionFacts? Facts() => ((ISessionState)drive.Drive.Service).ReadFacts(drive.Drive.Clients!).Encryption;
        Assert.Null(Facts());

        drive.Drive.Version = ProtocolVersion.Latest;
        drive.Drive.Execute(from: null, [], readOnly: false);
        drive.Drive.DoChores();

        Assert.Equal(new EncryptionFacts(2, 0, 0), Facts());
        var found = GrantedRoots.Read(new WireReader(drive.Raw.Succeed(
            Ops.Of(FileOp.FindGrants, [.. Keyring.FingerprintOf(mount.PublicKey), 0, 0]))));
        Assert.Equal([new(drive.Top, "/private", 2), new(second, "/home/anna", 1)], found.Roots);
        drive.Drive.SetClient(0, publicKey: null);
        Assert.Equal(new EncryptionFacts(2, 2, 1), Facts());
        drive.AssertConsistent();
    }

    [Fact]
    public void A_directory_that_holds_a_root_does_not_cross_a_quota_and_gives_mv_no_reason_to_copy()
    {
        using EncryptedDrive drive = new();
        KeyedMount mount = drive.Owner;
        FileHandle limited = mount.Mkdir(FileHandle.Root, "limited"), holder = mount.Mkdir(FileHandle.Root, "holder");
        mount.Mkdir(mount.Mkdir(FileHandle.Root, "plain"), "d");
        drive.Raw.Succeed(Ops.SetQuota(limited, QuotaKind.Directory, 0, 1 << 20, 0));
        drive.Drive.DoChores();

        Assert.Equal(Errno.EPERM, mount.Rename(FileHandle.Root, "private", limited, "x"));
        Assert.Equal(Errno.Ok, mount.Rename(FileHandle.Root, "private", mount.Mkdir(holder, "d"), "private"));
        Assert.Equal(Errno.EPERM, mount.Rename(FileHandle.Root, "holder", limited, "x"));
        Assert.Equal(Errno.EXDEV, mount.Rename(FileHandle.Root, "plain", limited, "x"));
    }

    [Fact]
    [Trait("Category", "Slow")]
    public void A_drive_takes_its_limit_of_encrypted_directories_and_then_reuses_the_records_of_removed_ones()
    {
        using EncryptedDrive drive = new(sizeBytes: 128 << 20);
        SimRandom random = new(1);
        KeyringLayout keyring = drive.Owner.KeyringOf(drive.Top).Layout;
        Volume volume = drive.Drive.Service.Volume;
        FileHandle last = drive.Owner.Mkdir(FileHandle.Root, "last");
        // Signing that many keyrings would take a minute.
        for (uint i = 1; i < KeyringTable.MaxRecords; i++)
        {
            volume.Keyrings.Store(new FileHandle(1000 + i, 1), new(i, i, 1, 1, IsRoot: true), keyring);
        }

        Assert.Equal(Errno.EMLINK, drive.Owner.Enable(last, RecoveryKey.Generate(random)));
        Assert.Equal(Errno.Ok, drive.Owner.Rmdir(FileHandle.Root, "private"));
        Assert.Equal(Errno.Ok, drive.Owner.Enable(last, RecoveryKey.Generate(random)));
    }
}
