using BfsCore;
using BfsDrive.Protocol;
using BfsReplica.FileService.Diagnostics;

namespace BfsTests.Snfsd;

/// <summary>
/// The log of an earlier build replays under that build's rules to the same state. The digests are those of the last
/// build that knew no newer rules or version.
/// </summary>
public sealed class EarlierRulesTests : IDisposable
{
    private const int SizeBytes = 4 << 20;
    private static readonly FileHandle Root = FileHandle.Root;
    private readonly TestVolume _volume = new(SizeBytes, stored: new byte[SizeBytes]);
    private ulong _random = 1;

    public void Dispose() => _volume.Dispose();

    [Theory]
    [InlineData(0, 0, "b3961a08661b2286")]
    [InlineData(1, 0, "00deebbab3c81c20")]
    [InlineData(3, 0, "8da7816bb17ef56a")]
    [InlineData(3, 4, "8da7816bb17ef56a")]
    [InlineData(3, 7, "b8085e0e772595d6")]
    public void Operations_of_earlier_versions_leave_the_recorded_state(ushort rules, int version, string digest)
    {
        _volume.Version = version;
        _volume.Call(FileOp.ReclaimOrphans, (ref WireWriter w) => w.U16(rules));
        for (int i = 0; i < 20_000; i++)
        {
            _volume.Client = Below(2);
            _volume.NextTime += 1_000_000L * Below(1000);
            Change((byte)i);
        }
        AssertState(digest);
    }

    [Theory]
    [InlineData(0, "43f0c27a117693c0")]
    [InlineData(4, "476ec69cc6d84133")]
    public void Large_files_cut_on_a_full_drive_leave_the_recorded_state(int version, string digest)
    {
        _volume.Version = version;
        _volume.ReclaimOrphans();
        for (int i = 0; i < 20_000; i++)
        {
            _volume.NextTime += 1000L * Below(100);
            string name = $"{Below(3)}";
            FileHandle file = _volume.Create(Root, name).Attributes(at: 1).Handle;
            ulong offset = (ulong)Below(1000) << (8 * (1 + Below(4)));
            _ = Below(60) switch
            {
                0 => _volume.Unlink(Root, name),
                1 or 2 => _volume.SetAttr(file, SetAttrMask.Size, size: offset),
                _ => _volume.Write(file, offset, [.. Enumerable.Repeat((byte)i, Below(61_440))]),
            };
        }
        AssertState(digest);
    }

    private void AssertState(string digest)
    {
        Assert.Empty(ConsistencyCheck.Run(_volume.Service));
        _volume.Pages.TakeCheckpoint(new SeqNum(1));
        Assert.Equal(digest, _volume.Pages.CheckpointDigest(new SeqNum(1)).ToString()[..16]);
    }

    /// <summary>Without a library's generator, which may change.</summary>
    private int Below(int bound)
    {
        _random = (_random * 6_364_136_223_846_793_005) + 1_442_695_040_888_963_407;
        return (int)((_random >> 33) % (ulong)bound);
    }

    private void Change(byte content)
    {
        FileHandle parent = Below(2) == 0 ? Root : Any(Root);
        (string name, string other) = (NewName(), NewName());
        FileHandle file = Any(parent);
        ulong offset = (ulong)Below(100) * (Below(4) == 0 ? 50_000_000UL : 1000);
        byte[] data = new byte[Below(3) == 0 ? Below(61_440) : Below(500)];
        data.AsSpan().Fill(content);
        _ = Below(12) switch
        {
            0 => _volume.Create(parent, name),
            1 => _volume.Mkdir(parent, name),
            2 => _volume.Symlink(parent, name, new string('t', 1 + Below(600))),
            3 => _volume.Link(file, parent, name),
            4 => _volume.Rename(parent, name, Root, other),
            5 or 6 => _volume.Unlink(parent, name, Below(3) == 0 ? [file] : []),
            7 => _volume.SetAttr(file, SetAttrMask.Size, size: offset),
            8 => _volume.Rmdir(parent, name),
            9 => Below(20) == 0 ? _volume.KeepOpen(file) : _volume.ReleaseOrphan(file),
            _ => _volume.Write(file, offset, data),
        };
    }

    private string NewName() => $"{Below(40)}".PadRight(1 + Below(2) * 200, 'n');

    private FileHandle Any(FileHandle parent) =>
        _volume.Lookup(parent, NewName()) is { Status: Errno.Ok } found ? found.Handle : Root;
}
