using System.Text;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;
using BfsTests.Fuse;

namespace BfsTests.Encrypted;

/// <summary>A mount that is cut off has changed an encrypted directory, and so has another.</summary>
public sealed class EncryptedConflictTests
{
    [Theory]
    [InlineData(false, false)]
    [InlineData(true, false)]
    [InlineData(false, true)]
    [InlineData(true, true)]
    public void Conflict_files_can_be_read_and_show_no_plaintext(bool unmounts, bool changesKey)
    {
        using EncryptedDrive drive = new(delegates: true, sizeBytes: 256 << 20);
        KeyedMount laptop = drive.Owner, desktop = drive.MountWithGrant();
        drive.MountWithGrant();
        FileHandle directory = laptop.Mkdir(drive.Top, "folder");
        string old = new('o', 5000);
        for (int i = 0; i < 8; i++)
        {
            laptop.Save(directory, $"warm{i}", old);
        }
        OpenFile log = laptop.Timed.Open(laptop.Save(directory, "diary", old), OpenMode.Write | OpenMode.Append);
        drive.Drive.Idle(0.02);
        drive.Drive[0].IsCutOff = true;
        laptop.Write(log, old.Length, "secret line"u8);
        laptop.Close(log);
        laptop.Save(directory, "secret name", "secret text");
        if (unmounts)
        {
            Assert.NotEqual(0, laptop.Timed.EndOffline());
            Assert.All(laptop.Timed.Store.Earlier.Queued.SelectMany(change =>
                    change.Path.Select(step => step.Name).Append(change.Operation)),
                bytes => Assert.DoesNotMatch("secret|diary|folder", Encoding.Latin1.GetString(bytes)));
        }
        if (changesKey)
        {
            Assert.Equal(Errno.Ok, desktop.Rotate(drive.Top, revoked: []));
        }
        desktop.Save(directory, "secret name", "their text");
        OpenFile theirs = desktop.Timed.Open(log.Handle, OpenMode.Write | OpenMode.Append);
        desktop.Write(theirs, old.Length, "their line, which is longer"u8);
        desktop.Close(theirs);

        drive.Drive[0].Reconnect();
        TimedMount back = unmounts ? laptop.Timed.MountAgain() : laptop.Timed;
        drive.Drive.Idle(0.5);

        Assert.Equal(["/private/folder/diary", "/private/folder/secret name"], back.Conflicts.Select(one => one.Path));
        Assert.Equal([old + "secret line", "secret text"],
            back.Conflicts.Select(one => desktop.Text(directory, one.CopyPath.Split('/')[^1])));
        Assert.Equal(old + "their line, which is longer", desktop.Text(directory, "diary"));
        Assert.False(drive.StateContains("secret") || drive.StateContains("conflict"));
    }

    [Fact]
    public void The_replicas_complete_a_path_whose_directories_the_cache_has_forgotten()
    {
        using EncryptedDrive drive = new(delegates: true, sizeBytes: 256 << 20);
        KeyedMount laptop = drive.Owner, desktop = drive.MountWithGrant();
        FileHandle directory = laptop.Mkdir(drive.Top, "folder");
        for (int i = 0; i < 8; i++)
        {
            laptop.Save(directory, $"warm{i}", "x");
        }
        drive.Drive.Idle(0.02);
        drive.Drive[0].IsCutOff = true;
        laptop.Save(directory, "name", "mine");
        Assert.NotEqual(0, laptop.Timed.EndOffline());
        SavedChanges saved = laptop.Timed.Store.Earlier;
        SavedStep top = new(FileHandle.Root.Packed, Mark: default, Name: []);
        laptop.Timed.Store.Write(saved with
        {
            Queued = [.. saved.Queued.Select(one => one with { Path = [one.Path[0] with { Mark = default }, top] })],
        });
        desktop.Save(directory, "name", "theirs");
        drive.Drive[0].Reconnect();

        Conflict conflict = Assert.Single(laptop.Timed.MountAgain().Conflicts);
        Assert.StartsWith("/private/folder/name.conflict-", conflict.CopyPath, StringComparison.Ordinal);
        Assert.Equal("mine", desktop.Text(directory, conflict.CopyPath.Split('/')[^1]));
    }

    [Fact]
    public void A_diverted_write_patches_the_blocks_of_the_conflict_file()
    {
        const int Edge = EncryptedBlocks.PlainBytes;
        using EncryptedDrive drive = new(delegates: true, sizeBytes: 256 << 20);
        KeyedMount laptop = drive.Owner, desktop = drive.MountWithGrant();
        FileHandle directory = laptop.Mkdir(drive.Top, "folder");
        for (int i = 0; i < 8; i++)
        {
            laptop.Save(directory, $"warm{i}", "x");
        }
        OpenFile file = laptop.Timed.Open(laptop.Save(directory, "file", new string('o', Edge + 10)));
        drive.Drive.Idle(0.02);
        drive.Drive[0].IsCutOff = true;
        laptop.Write(file, Edge + 10, "late"u8);
        Assert.Equal(Errno.Ok, laptop.Timed.Flush(file));
        Overwrite('t');
        drive.Drive[0].Reconnect();
        drive.Drive.Idle(0.5);
        Overwrite('u');

        laptop.Write(file, Edge - 1, "ab"u8);
        Assert.Equal(Errno.Ok,
            drive.Drive.Wait(laptop.Timed.Files.AllocateAsync(file, Edge + 2, 2, AllocateChange.Free, call: null)));
        laptop.Close(file);

        Assert.Equal(new string('t', Edge - 1) + "abo\0\0oooooolate",
            desktop.Text(directory, Assert.Single(laptop.Timed.Conflicts).CopyPath.Split('/')[^1]));
        Assert.Equal(new string('u', Edge + 10), desktop.Text(directory, "file"));

        void Overwrite(char letter)
        {
            OpenFile theirs = desktop.Timed.Open(file.Handle);
            desktop.Write(theirs, 0, KeyedMount.Bytes(new string(letter, Edge + 10)));
            desktop.Close(theirs);
        }
    }
}
