using BfsCore;
using BfsDrive.Protocol;
using BfsDrive.Sessions;

namespace BfsTests.Snfsd;

/// <summary>What the file service reports of its clients' locks, delegation and orphans.</summary>
public sealed class SessionReaderTests
{
    private static SessionReport Read(TestVolume volume, bool withLocks = true, ClientInfo? asker = null) =>
        ((ISessionState)volume.Service).ReadSessions(withLocks, asker);

    /// <param name="version">Files of version 7 record no parent.</param>
    [Theory]
    [InlineData(7)]
    [InlineData(8)]
    public void Locked_files_have_their_present_paths_unless_the_asker_may_not_list_them(int version)
    {
        using var volume = new TestVolume(version: version);
        FileHandle open = volume.NewDirectory(FileHandle.Root, "open");
        FileHandle searchOnly = volume.NewDirectory(FileHandle.Root, "secret", mode: 0b111_001_001);
        FileHandle[] files =
        [
            volume.NewFile(FileHandle.Root, "before"),
            volume.NewFile(volume.NewDirectory(searchOnly, "below"), "b"),
            volume.NewFile(open, "removed"),
        ];
        Assert.All(files, file => Assert.Equal(Errno.Ok, volume.LockBytes(file, 1).Status));
        volume.Rename(FileHandle.Root, "before", open, "line\nbreak");
        volume.Unlink(open, "removed", files[2]);

        Assert.Equal([@"/open/line\012break", "/secret/below/b", null], Read(volume).Locks.Select(held => held.Path));
        Assert.Equal([@"/open/line\012break", null, null],
            Read(volume, asker: volume.AsLimited().Rights).Locks.Select(held => held.Path));
    }

    [Fact]
    public void Counts_include_unlisted_entries_and_reserved_inodes_are_no_orphans()
    {
        using var volume = new TestVolume { Client = 1 };
        FileHandle file = volume.NewFile(FileHandle.Root, "file");
        volume.LockBytes(file, SessionReport.MaxLocks + 1);
        volume.Unlink(FileHandle.Root, "file", file);
        Assert.Equal(Errno.Ok, volume.Delegate(count: 8).Status);

        ClientSession session = Assert.Single(Read(volume).Clients);
        Assert.Equal((volume.Clients[1].Id, SessionReport.MaxLocks + 1, true, 1),
            (session.Client, session.Locks, session.HasDelegation, session.Orphans));
        Assert.Equal(SessionReport.MaxLocks, Read(volume).Locks.Count);
        Assert.Empty(Read(volume, withLocks: false).Locks);
    }
}
