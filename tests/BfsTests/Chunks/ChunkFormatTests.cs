using System.Security.Cryptography;
using BfsCore;
using BfsCore.Crypto;
using BfsCore.Messages;
using BfsDrive.Chunks;
using BfsDrive.Chunks.Fragments;
using BfsSim.Combined;
using BfsSim.Storage;

namespace BfsTests.Chunks;

/// <summary>The bytes of messages and files are frozen: other builds read them. All offsets here are literal.</summary>
public sealed class ChunkFormatTests
{
    [Fact]
    public void Tags_and_uses_keep_their_numbers()
    {
        Assert.Equal(
            "Store 256, Stored 257, Refused 258, Fetch 259, Fragment 260, Missing 261, Check 262, Started 263, "
            + "AskDead 264, Dead 265",
            string.Join(", ", Enum.GetValues<ChunkTag>().Select(tag => $"{tag} {(int)tag}")));
        Assert.Equal("Free 0, Reserved 1, Attached 2",
            string.Join(", ", Enum.GetValues<SlotUse>().Select(use => $"{use} {(int)use}")));
    }

    [Theory]
    [InlineData(2, "0000000000000000" + "0000000000000000" + "aaaaaaaaaaaaaaaa" + "0000000000000000")]
    [InlineData(Limits.FirstClientId, "aaaaaaaaaaaaaaaa" + "000000000000000000000000000000000000000000000000")]
    public void A_short_message_is_its_header_and_a_MAC_for_each_replica(int to, string macs)
    {
        var header = new ChunkHeader
        {
            Tag = ChunkTag.Fetch,
            DataFragments = 2,
            Slot = 0x0a0b0c0d,
            FirstBlock = 3,
            Blocks = 4,
            Request = 5,
            Targets = 6,
            Digest = Digest.Read([.. Enumerable.Repeat((byte)0xdd, 32)]),
        };
        ChunkMessage message = ChunkMessage.Short(header, replicas: 4);
        message.Sign(new PlainKeys(), to);
        Assert.Equal("0301" + "0200" + "60000000" + "01000000" + "0d0c0b0a" + "0300" + "0400" + "05000000"
            + "0600000000000000" + new string('d', 64) + macs, Convert.ToHexStringLower(message.Pooled.Bytes));
        message.Release();
    }

    [Theory]
    [InlineData(1, 1u, "fragments.1.0", 1_060_864)]
    [InlineData(2, 16_383u, "fragments.2.0", 16_383 * 532_480L)]
    [InlineData(3, 16_386u, "fragments.3.1", 2 * 360_448)]
    public void A_slot_keeps_its_place(int dataFragments, uint slot, string name, long offset) =>
        Assert.Equal((name, offset), FragmentLayout.PlaceOf(slot, dataFragments));

    /// <summary>A chunk of three blocks, so that the second data fragment ends with padding.</summary>
    [Fact]
    public void Files_and_messages_hold_the_label_the_blocks_and_their_digests()
    {
        using var cluster = new ChunkCluster(relays: false);
        ChunkReservation reservation = cluster.Reserve();
        KnownChunk chunk = cluster.Store(reservation, 10_000)!;
        cluster.Attach(reservation, chunk.Id);
        cluster.Pass(seconds: 2);
        cluster.Read(chunk.Id, 4096, 1);
        cluster.Pass(seconds: 1);
        byte[][] fragments = Code([.. chunk.Content, .. new byte[6384]]);
        byte[] salt = Read(cluster.Machines[0], "fragments.2.0", 532_480 + 600, 16);
        byte[] label =
        [
            1, 0, 0, 0, .. BitConverter.GetBytes(cluster.Writer.Id.Value), .. BitConverter.GetBytes(reservation.Nanos),
            0x10, 0x27, 0, 0, 2, 0, 0, 0, .. salt, .. fragments.SelectMany(one => SHA256.HashData(DigestsOf(one))),
        ];
        byte[] digest = SHA256.HashData(label);
        Assert.Equal(Digest.Read(digest), chunk.Id.Digest);
        foreach (Machine machine in cluster.Machines)
        {
            byte[] own = fragments[(machine.Address + 3) % 4];
            byte[] slot = Read(machine, "fragments.2.0", 532_480, 4 * 4096);
            Assert.Equal((byte[])[0, 1, 2, 0], slot[..4]);
            Assert.Equal((byte[])[1, 0, 0, 0], slot[12..16]);
            Assert.Equal(digest, slot[32..64]);
            Assert.Equal(label, slot[576..744]);
            Assert.Equal((byte[])[.. own, .. DigestsOf(own), .. new byte[4096 - 64]], slot[4096..]);
            Assert.Equal((byte[])[.. label[8..20], .. digest[..4]], Read(machine, "index.2", 16, 16));
            byte[] store = cluster.Messages.Find(m => m.To == machine.Address).Bytes;
            Assert.Equal(slot[..(3 * 4096)], store);
            Assert.All(store[3072..3104].Chunk(8), mac => Assert.NotEqual(new byte[8], mac));
        }
        byte[] answer = cluster.Messages.Find(m => m.From == 1 && m.Header.Tag == ChunkTag.Fragment).Bytes;
        byte[] expected = [.. label, .. new byte[4096 - 744], .. fragments[0][4096..], .. DigestsOf(fragments[0])];
        Assert.Equal(expected, answer[576..]);
    }

    /// <summary>The inverses of 2 and 3 are 0x8e and 0xf4.</summary>
    private static byte[][] Code(byte[] content)
    {
        (byte[] a, byte[] b) = (content[..8192], content[8192..]);
        byte[] Sum(byte ofA, byte ofB) =>
            [.. a.Zip(b, (x, y) => (byte)(GaloisField.Multiply(ofA, x) ^ GaloisField.Multiply(ofB, y)))];
        return [a, b, Sum(0x8e, 0xf4), Sum(0xf4, 0x8e)];
    }

    /// <summary>A block of zeros has a digest of zeros.</summary>
    private static byte[] DigestsOf(byte[] fragment) => [.. fragment.Chunk(4096)
        .SelectMany(block => block.AsSpan().ContainsAnyExcept((byte)0) ? SHA256.HashData(block) : new byte[32])];

    private static byte[] Read(Machine machine, string name, long offset, int count)
    {
        SimFile file = machine.Node.Disk.Files.Find(name)!;
        byte[] bytes = new byte[count];
        Assert.Equal(count, file.Read(offset, bytes));
        return bytes;
    }

    private sealed class PlainKeys : IPeerKeys
    {
        public int Self => 1;

        public void Sign(int to, ReadOnlySpan<byte> header, Span<byte> tag)
        {
            Assert.Equal(64, header.Length);
            tag.Fill(0xaa);
        }

        public bool Verify(int from, ReadOnlySpan<byte> header, ReadOnlySpan<byte> tag) => false;
    }
}
