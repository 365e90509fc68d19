using BfsDrive.Protocol;
using BfsSim;
using BfsTests.Fuse;

namespace BfsTests.Encrypted;

/// <summary>A client without the key sends the operations of encrypted directories with arbitrary arguments.</summary>
public sealed class HostileClientTests
{
    [Fact]
    public void A_write_with_a_larger_size_takes_no_block_of_a_full_drive()
    {
        using EncryptedDrive drive = new(sizeBytes: 8 << 20);
        FileHandle file = drive.Owner.Save(drive.Top, "f", "");
        drive.Fill();

        Assert.Equal(Errno.EINVAL,
            drive.Status(BlockOps.Write(file, flags: 0, EncryptedBlocks.AnySize, newSize: 1 << 20, (0, 100))));
    }

    [Theory]
    [InlineData(false, false)]
    [InlineData(true, false)]
    [InlineData(true, true)]
    public void Random_operations_keep_every_invariant(bool isFull, bool hasSnapshot)
    {
        using EncryptedDrive drive = new(layout: ChunkedDrive.Coded, sizeBytes: 16 << 20);
        KeyedMount mount = drive.Owner;
        drive.MountWithGrant();
        FileHandle[] files =
        [
            FileHandle.Root, drive.Top, mount.Mkdir(drive.Top, "d"), mount.Save(FileHandle.Root, "plain", "text"),
            mount.Save(drive.Top, "large", ChunkedDrive.Data(2 << 20)),
            .. Enumerable.Range(0, 30).Select(i => mount.Save(drive.Top, $"{i}", new byte[i % 3 * 50 * i])),
        ];
        drive.RevokeAllBut();
        if (hasSnapshot)
        {
            drive.Drive.TakeSnapshot("s", client: 2);
        }
        if (isFull)
        {
            drive.Fill();
        }
        byte[] keyring = drive.Raw.Succeed(Ops.On(FileOp.GetExtended, drive.Top, Ops.Name("system.bfs.keyring")));
        SimRandom random = new(1);
        int successes = 0;

        for (int i = 0; i < TestSize.Of(3000, 100_000); i++)
        {
            FileHandle file = random.Choose(random.PerMille(300) ? files[..5] : files);
            byte[] operation = random.Below(10) switch
            {
                0 => Ops.On(FileOp.Rekey, file, [(byte)random.Below(70), (byte)random.Choose(0, 1, 2, 60),
                    .. BitConverter.GetBytes(drive.Stored(file).CtimeNanos)]),
                1 => Ops.On(FileOp.SetKeyring, file, [.. drive.Stored(drive.Top).Encryption.ToArchive(), .. keyring,
                    .. new byte[KeyringLayout.SignatureBytes]]),
                _ => RandomWrite(file, random),
            };
            if (random.PerMille(300))
            {
                operation[random.Below(Math.Min(operation.Length - 1, 100)) + 1] = (byte)random.Below(256);
            }
            successes += drive.Status(operation) == Errno.Ok ? 1 : 0;
        }

        Assert.True(successes > 100, $"only {successes} operations have succeeded");
        drive.AssertConsistent();
    }

    private static byte[] RandomWrite(FileHandle file, SimRandom random)
    {
        (ulong Offset, int Bytes)[] parts = [.. Enumerable.Range(0, random.Choose(0, 1, 1, 1, 2)).Select(_ =>
            (4096UL * (ulong)random.Choose(0, 0, 1, 255, 256, 511, 1 << 20), random.Choose(33, 100, 200, 4096, 8192)))];
        ulong end = parts is [.., var last] ? last.Offset + (ulong)last.Bytes : 0;
        return BlockOps.Write(file, (byte)random.Choose(0, 2, 8), random.PerMille(100) ? 0 : EncryptedBlocks.AnySize,
            random.Choose<ulong?>(null, end, end, 0, 1 << 20, (ulong)random.Below(5000)), parts);
    }
}
