using BfsDrive.Protocol;
using BfsReplica.FileService.Diagnostics;
using BfsSim;

namespace BfsTests.Snfsd;

/// <summary>Copies that the service makes within the drive.</summary>
public sealed class CopyTests : IDisposable
{
    private static readonly FileHandle Root = FileHandle.Root;
    private readonly TestVolume _volume = new();

    public void Dispose()
    {
        Assert.Empty(ConsistencyCheck.Run(_volume.Service));
        _volume.Dispose();
    }

    /// <summary>Attributes of the target, then how many bytes were copied.</summary>
    [Theory]
    [InlineData(1, 500)]
    [InlineData(2, 20_000)]
    [InlineData(3, 400_000)]
    public void A_copy_has_the_content_of_its_source(ulong seed, int most)
    {
        var random = new SimRandom(seed);
        FileHandle[] files = [_volume.NewFile(Root, "a"), _volume.NewFile(Root, "b")];
        byte[][] model = [[], []];
        for (int i = 0; i < 300; i++)
        {
            int source = random.Below(2), target = random.Below(2), length = random.Below(most);
            // As often from block to block.
            int unit = random.PerMille(500) ? 4096 : 1;
            int from = random.Below(most) / unit * unit, to = random.Below(most) / unit * unit;
            if (random.PerMille(400))
            {
                byte[] data = new byte[Math.Min(length, 50_000)];
                Array.Fill(data, (byte)(i + 1));
                Assert.Equal(Errno.Ok, _volume.Write(files[target], (ulong)to, data).Status);
                Put(ref model[target], to, data);
                continue;
            }
            byte[] copied = model[source][Math.Min(from, model[source].Length)..];
            copied = copied[..Math.Min(length, copied.Length)];
            Reply reply = _volume.Copy(files[source], from, files[target], to, length);
            if (source == target && Math.Abs(from - to) < copied.Length)
            {
                Assert.Equal(Errno.EINVAL, reply.Status);
                continue;
            }
            Put(ref model[target], to, copied);
            Assert.Equal((Errno.Ok, (ulong)model[target].Length, copied.Length),
                (reply.Status, reply.Attributes().SizeBytes, BitConverter.ToInt32(reply.Content)));
        }
        for (int file = 0; file < 2; file++)
        {
            for (int at = 0; at < model[file].Length; at += 60_000)
            {
                Assert.Equal(model[file][at..Math.Min(at + 60_000, model[file].Length)],
                    _volume.Read(files[file], (ulong)at, 60_000).Body);
            }
        }
    }

    private static void Put(ref byte[] content, int offset, byte[] data)
    {
        if (data.Length > 0)
        {
            Array.Resize(ref content, Math.Max(content.Length, offset + data.Length));
            data.CopyTo(content, offset);
        }
    }

    [Fact]
    public void Holes_stay_holes_and_a_full_drive_is_reported_before_anything_changes()
    {
        (FileHandle source, FileHandle target) = (_volume.NewFile(Root, "source"), _volume.NewFile(Root, "target"));
        _volume.Write(source, 300_000, [1]);
        Assert.Equal(2 * 8ul, _volume.Copy(source, 0, target, 0, 400_000).Attributes().Blocks512);
        FileHandle full = _volume.NewFile(Root, "full");
        for (ulong at = 0; _volume.Write(full, at, new byte[60_000]).Status == Errno.Ok; at += 60_000)
        {
        }
        Assert.Equal(Errno.ENOSPC, _volume.Copy(full, 0, target, 1 << 20, 400_000).Status);
        Assert.Equal(300_001ul, _volume.GetAttr(target).Attributes().SizeBytes);
    }

    [Fact]
    public void A_copy_needs_read_and_write_permission()
    {
        (FileHandle secret, FileHandle open) = (_volume.NewFile(Root, "a", 0x180), _volume.NewFile(Root, "b", 0x1b6));
        _volume.Write(secret, 0, [1]);
        _volume.Write(open, 0, [2]);
        FileHandle setUid = _volume.NewFile(Root, "c", 0x9b6);
        _volume.Uid = 1000;
        Assert.Equal((Errno.EACCES, Errno.EACCES),
            (_volume.Copy(secret, 0, open, 0, 1).Status, _volume.Copy(open, 0, secret, 0, 1).Status));
        // As when it is written.
        Assert.Equal(ModeBits.Regular | 0x1b6, _volume.Copy(open, 0, setUid, 0, 1).Attributes().Mode);
        Assert.Equal(Errno.EINVAL, _volume.Copy(open, 0, setUid, 0, FileLimits.MaxCopyBytes + 1).Status);
        _volume.Version = 0;
        Assert.Equal(Errno.ENOSYS, _volume.Copy(open, 0, setUid, 0, 1).Status);
    }
}
