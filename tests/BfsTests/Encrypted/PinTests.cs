using BfsClient.Commands.Relays;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsCore.Hosting;
using BfsDrive.Protocol;

namespace BfsTests.Encrypted;

/// <summary>A machine remembers its encrypted directories, and refuses whatever takes their place.</summary>
public sealed class PinTests
{
    private static readonly Caller s_root = KeyedMount.Root;

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_plain_directory_in_the_place_of_a_root_takes_nothing_until_it_is_accepted(bool delegates)
    {
        using EncryptedDrive drive = new(delegates);
        KeyedMount mount = drive.Owner, keyless = drive.Mount();
        Assert.Equal(Errno.Ok, keyless.Rmdir(FileHandle.Root, "private"));
        keyless.Mkdir(FileHandle.Root, "private");
        FileHandle plain = mount.HandleOf(FileHandle.Root, "private");
        bool isSent = false;
        drive.Drive.Own.Sending = operation => isSent |= operation.Span.IndexOf("secret"u8) >= 0;

        Assert.All((Errno[])
        [
            mount.Find(plain, "secret").Error, mount.TryCreate(plain, "secret").Error,
            mount.SetXattr(plain, "user.secret", ""),
            drive.Drive.Wait(mount.Files.CreateTmpFileAsync(s_root, plain, 0x180, OpenMode.ReadWrite)).Error,
        ], status => Assert.Equal(Errno.ENOKEY, status));
        mount.List(plain, end: Errno.ENOKEY);
        Assert.False(isSent);
        Assert.Equal(1, mount.Timed.Log.Count("bfs encryption accept /private"));

        drive.Pins.Remove("private");
        mount.Save(plain, "f", "text");
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_copy_to_the_path_of_a_vanished_root_does_not_become_a_plain_file(bool delegates)
    {
        using EncryptedDrive drive = new(delegates);
        KeyedMount mount = drive.Owner, keyless = drive.Mount();
        Assert.Equal(Errno.EEXIST, mount.TryCreate(FileHandle.Root, "private").Error);
        Assert.Equal(Errno.Ok, mount.Rmdir(FileHandle.Root, "private"));

        Assert.Equal(Errno.ENOKEY, mount.TryCreate(FileHandle.Root, "private").Error);
        Assert.Equal(Errno.ENOKEY, mount.TryCreate(FileHandle.Root, "private").Error);
        Assert.Equal(1, mount.Timed.Log.Count("bfs encryption accept /private"));
        mount.Save(FileHandle.Root, "other", "text");

        keyless.Save(FileHandle.Root, "private", "text");
        FileHandle file = mount.HandleOf(FileHandle.Root, "private");
        Assert.Equal(Errno.ENOKEY,
            drive.Drive.Wait(mount.Files.OpenAsync(s_root, file, OpenMode.Write | OpenMode.Truncate)).Error);
        Assert.Equal("text", mount.Text(FileHandle.Root, "private"));

        mount.Ok(mount.Files.UnlinkAsync(s_root, FileHandle.Root, "private"u8));
        drive.Pins.Remove("private");
        mount.Save(FileHandle.Root, "private", "text");
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_running_mount_pins_a_new_grant_once_it_has_seen_the_directory_from_outside(bool lists)
    {
        using EncryptedDrive drive = new();
        KeyedMount mount = drive.Mount(adjust: options => options with { Pins = new MemoryPinStore() });
        mount.List(FileHandle.Root);
        Assert.Equal(Errno.Ok, drive.Owner.Grant(drive.Top, mount.PublicKey));
        drive.Drive.Idle(2);

        Assert.True(lists ? mount.List(FileHandle.Root).Contains("private")
            : !mount.Find(FileHandle.Root, "private").Failed);
        drive.Drive.Idle(0.5);
        Assert.Equal(Errno.Ok, drive.Owner.Rmdir(FileHandle.Root, "private"));
        drive.Owner.Mkdir(FileHandle.Root, "private");
        drive.Drive.Idle(2);

        Assert.Equal(Errno.ENOKEY, mount.TryCreate(mount.HandleOf(FileHandle.Root, "private"), "secret").Error);
    }

    [Fact]
    public void A_root_that_returns_after_its_absence_was_accepted_is_pinned_again()
    {
        using EncryptedDrive drive = new();
        KeyedMount mount = drive.Owner;
        uint snapshot = drive.Drive.TakeSnapshot("before");
        Assert.Equal(Errno.Ok, mount.Rmdir(FileHandle.Root, "private"));
        drive.Pins.Remove("private");
        Assert.Equal(Errno.Ok, drive.Restore(snapshot));
        drive.Drive.Idle(2);

        mount.Save(mount.HandleOf(FileHandle.Root, "private"), "secret", "text");

        Assert.NotNull(drive.Pins.Find("private"));
    }

    [Fact]
    public void A_mount_that_cannot_store_a_pin_refuses_an_impostor_all_the_same()
    {
        using EncryptedDrive drive = new();
        KeyedMount mount = drive.MountWithGrant(adjust: options => options with { Pins = new FullPinStore() });
        Assert.Equal(Errno.Ok, drive.Owner.Rmdir(FileHandle.Root, "private"));
        drive.Owner.Mkdir(FileHandle.Root, "private");

        Assert.Equal(Errno.ENOKEY, mount.TryCreate(mount.HandleOf(FileHandle.Root, "private"), "secret").Error);
    }

    [Fact]
    public void A_link_or_a_moved_directory_on_the_path_is_refused_too()
    {
        using EncryptedDrive drive = new();
        KeyedMount mount = drive.Owner, keyless = drive.Mount();
        FileHandle home = mount.Mkdir(FileHandle.Root, "home");
        Assert.Equal(Errno.Ok, mount.Rename(FileHandle.Root, "private", home, "private"));
        Assert.Equal(["home/private", "private"], drive.Pins.Read().Select(pin => pin.Path));
        FileHandle plain = keyless.Mkdir(keyless.Mkdir(FileHandle.Root, "other"), "private");

        Assert.Equal(Errno.Ok, keyless.Rename(FileHandle.Root, "home", FileHandle.Root, "away"));
        keyless.Ok(keyless.Files.SymlinkAsync(s_root, FileHandle.Root, "home"u8, "other"u8));
        FileHandle link = mount.HandleOf(FileHandle.Root, "home");
        Assert.Equal(Errno.ENOKEY, drive.Drive.Wait(mount.Files.ReadlinkAsync(s_root, link, new byte[100])).Error);

        keyless.Ok(keyless.Files.UnlinkAsync(s_root, FileHandle.Root, "home"u8));
        Assert.Equal(Errno.Ok, keyless.Rename(FileHandle.Root, "other", FileHandle.Root, "home"));
        // A listing gives the kernel the new directory, and it has cached the names below that.
        mount.List(FileHandle.Root);
        Assert.Equal(Errno.ENOKEY, mount.TryCreate(plain, "secret").Error);

        Assert.Equal(Errno.Ok, keyless.Rename(FileHandle.Root, "home", FileHandle.Root, "other"));
        mount.Save(plain, "f", "text");
    }

    [Fact]
    public void Another_clients_encrypted_directory_is_refused_and_ones_own_replaces_the_pin()
    {
        using EncryptedDrive drive = new();
        KeyedMount mount = drive.Owner, other = drive.Mount();
        Assert.Equal(Errno.Ok, other.Rmdir(FileHandle.Root, "private"));
        FileHandle foreign = other.Mkdir(FileHandle.Root, "private");
        Assert.Equal(Errno.Ok, other.Enable(foreign, drive.Recovery));
        Assert.Equal(Errno.Ok, other.Grant(foreign, mount.PublicKey));

        Assert.Equal(Errno.ENOKEY, mount.TryCreate(mount.HandleOf(FileHandle.Root, "private"), "secret").Error);

        Assert.Equal(Errno.Ok, mount.Rmdir(FileHandle.Root, "private"));
        FileHandle own = mount.Mkdir(FileHandle.Root, "private");
        Assert.Equal(Errno.Ok, mount.Enable(own, drive.Recovery));
        mount.Save(own, "secret", "text");
    }

    [Fact]
    public void A_mount_pins_its_grants_when_it_starts_and_does_not_start_in_an_impostor()
    {
        using EncryptedDrive drive = new();
        MemoryPinStore pins = new();
        KeyedMount granted = drive.Mount(adjust: options => options with { Pins = pins });
        Assert.Equal(Errno.Ok, drive.Owner.Grant(drive.Top, granted.PublicKey));
        granted.Timed.Unmount();
        granted.Timed.MountAgain().Unmount();
        Assert.Equal(drive.Pins.Read(), pins.Read());

        Assert.Equal(Errno.Ok, drive.Owner.Rmdir(FileHandle.Root, "private"));
        drive.Owner.Mkdir(FileHandle.Root, "private");
        MountStack stack = new(drive.Drive[1], new(0, Strict: false, s_root) { Pins = pins, Subdirectory = "private" },
            drive.Drive.NowMicros, drive.Drive.Timers.After, _ => { });

        Assert.Equal(Errno.EXDEV, drive.Drive.Wait(stack.StartAsync()));
    }

    [Fact]
    public void A_keyring_with_as_many_keys_but_other_ones_is_refused_until_it_is_accepted()
    {
        using EncryptedDrive drive = new();
        KeyedMount idle = drive.Owner, other = drive.MountWithGrant();
        idle.Save(drive.Top, "old", "text");
        int before = drive.Drive.Executed;
        Assert.Equal(Errno.Ok, idle.Rotate(drive.Top, revoked: []));
        idle.Save(drive.Top, "lost", "text");
        idle.Ok(idle.Files.SyncFsAsync());

        drive.Drive.LoseAllAfter(before);
        Assert.Equal(Errno.Ok, other.Rotate(drive.Top, revoked: []));

        Assert.Equal(Errno.ENOKEY, idle.TryCreate(drive.Top, "new").Error);
        drive.Pins.Remove("private");
        idle.Save(drive.Top, "new", "text");
        Assert.Equal("text", other.Text(drive.Top, "new"));
    }

    [Fact]
    public void No_record_of_a_trash_reaches_a_plain_directory_but_those_that_are_there_can_be_removed()
    {
        using EncryptedDrive drive = new();
        KeyedMount mount = drive.Owner, keyless = drive.Mount();
        FileHandle info = keyless.Mkdir(keyless.Mkdir(FileHandle.Root, ".Trash-7"), "info");
        keyless.Save(info, "old.trashinfo", "");
        drive.Drive.Own.HasLease = false;
        bool isSent = false;
        drive.Drive.Own.Sending = operation => isSent |= operation.Span.IndexOf("secret"u8) >= 0;

        Assert.Equal(Errno.EPERM,
            drive.Drive.Wait(mount.Files.MkdirAsync(s_root, FileHandle.Root, ".Trash-0"u8, 0x1c0)).Error);
        Assert.Equal(Errno.ENOENT, mount.Find(info, "secret.trashinfo").Error);
        Assert.Equal(Errno.EPERM, mount.TryCreate(info, "secret.trashinfo").Error);
        Assert.False(isSent);
        Assert.Equal(Errno.Ok, mount.Find(info, "old.trashinfo").Error);
        mount.Ok(mount.Files.UnlinkAsync(s_root, info, "old.trashinfo"u8));
        mount.Save(mount.Mkdir(drive.Top, ".Trash-0"), "secret.trashinfo", "");
    }

    [Fact]
    public void The_files_of_pins_keep_any_path_and_a_damaged_one_is_named()
    {
        using TempDirectory home = new();
        PinFiles files = new(new ClusterDirectory(home.Path));
        Pin[] pins = [new("", "00", 1, "11"), new("a b/\u00e0\n", "22", 57, "33")];

        Array.ForEach(pins, files.Write);
        Assert.Equal(pins, files.Read().OrderBy(pin => pin.Keys));
        files.Remove("");
        Assert.Equal([pins[1]], files.Read());

        string file = Assert.Single(Directory.GetFiles(home.Path, "*.pin", SearchOption.AllDirectories));
        File.WriteAllText(file, "22");
        Assert.Contains(file, Assert.Throws<IOException>(files.Read).Message);
    }

    private sealed class FullPinStore : IPinStore
    {
        public List<Pin> Read() => [];

        public Pin? Find(string path) => null;

        public void Write(Pin pin) => throw new IOException("No space left on device");

        public void Remove(string path)
        {
        }
    }
}
