using System.Text;
using BfsCore.Collections;
using BfsCore.State;

namespace BfsTests.Collections;

/// <summary>The collections in replicated state, compared with those of .NET.</summary>
public sealed class StateCollectionsTests : IDisposable
{
    private readonly PagedState _pages = new(400 * PagedState.PageBytes);

    public void Dispose() => _pages.Dispose();

    private StateCollections Open() => new(_pages.Window(0, _pages.SizeBytes));

    [Theory]
    [InlineData(1, 12, 40)]
    [InlineData(2, 12, 2_000)]
    [InlineData(3, 512, 30)]
    [InlineData(4, 512, 1_000)]
    [InlineData(5, 3, 62 * 1024)]
    public void A_dictionary_does_what_a_sorted_dictionary_does(int seed, int keyBytes, int valueBytes)
    {
        var random = new Random(seed);
        var model = new SortedDictionary<string, byte[]>(StringComparer.Ordinal);
        StateDictionary tested = Open().Dictionary("tested");
        for (int i = 0; i < 6_000; i++)
        {
            // It grows, shrinks to nothing, and grows again.
            bool shrinks = i / 1_500 % 2 == 1;
            byte[] key = NewKey(random, keyBytes);
            string name = Encoding.Latin1.GetString(key);
            if (random.Next(10) < (shrinks ? 8 : 3))
            {
                if (shrinks && model.Count > 0)
                {
                    name = model.Keys.ElementAt(random.Next(model.Count));
                }
                Assert.Equal(model.Remove(name), tested.Remove(Encoding.Latin1.GetBytes(name)));
            }
            else
            {
                byte[] value = new byte[random.Next(valueBytes)];
                random.NextBytes(value);
                long free = Open().FreeBytes;
                if (tested.TrySet(key, value))
                {
                    model[name] = value;
                }
                else
                {
                    Assert.True(free < valueBytes + (8 * PagedState.PageBytes), $"{free} bytes are free");
                }
            }
            Assert.Equal(model.Count, tested.Count);
            if (i % 500 == 499)
            {
                RequireSame(model, tested);
            }
        }
        foreach (string name in model.Keys.ToList())
        {
            Assert.True(tested.Remove(Encoding.Latin1.GetBytes(name)));
        }
        Assert.Equal(_pages.SizeBytes - PagedState.PageBytes, Open().FreeBytes);
    }

    /// <summary>Few different bytes, so that keys are found again and have beginnings in common.</summary>
    private static byte[] NewKey(Random random, int keyBytes)
    {
        byte[] key = new byte[random.Next(2) == 0 ? keyBytes : random.Next(keyBytes + 1)];
        for (int i = 0; i < Math.Min(key.Length, 5); i++)
        {
            key[i] = (byte)(random.Next(6) * 51);
        }
        return key;
    }

    private static void RequireSame(SortedDictionary<string, byte[]> model, StateDictionary tested)
    {
        var found = new List<string>();
        byte[] at = [];
        for (bool more = tested.TryGetFrom(at, out ReadOnlySpan<byte> key, out ReadOnlySpan<byte> value); more;
            more = tested.TryGetAfter(at, out key, out value))
        {
            at = key.ToArray();
            found.Add(Encoding.Latin1.GetString(at));
            Assert.True(value.SequenceEqual(model[found[^1]]));
        }
        Assert.Equal(model.Keys, found);
        foreach ((string name, byte[] expected) in model)
        {
            Assert.True(tested.TryGet(Encoding.Latin1.GetBytes(name), out ReadOnlySpan<byte> value));
            Assert.True(value.SequenceEqual(expected));
        }
    }

    [Fact]
    public void A_value_can_be_copied_from_one_key_to_another()
    {
        StateDictionary tested = Open().Dictionary("tested");
        for (int i = 0; i < 500; i++)
        {
            Assert.True(tested.TrySet(BitConverter.GetBytes(i), i == 0 ? "first"u8 : Value(tested, i - 1)));
        }
        Assert.True(Value(tested, 499).SequenceEqual("first"u8));

        static ReadOnlySpan<byte> Value(StateDictionary from, int key)
        {
            Assert.True(from.TryGet(BitConverter.GetBytes(key), out ReadOnlySpan<byte> value));
            return value;
        }
    }

    [Fact]
    public void An_entry_that_does_not_fit_changes_nothing()
    {
        StateDictionary tested = Open().Dictionary("tested");
        Assert.False(tested.TrySet(new byte[StateDictionary.MaxKeyBytes + 1], [1]));
        Assert.False(tested.TrySet([1], new byte[StateDictionary.MaxValueBytes + 1]));
        int kept = 0;
        while (tested.TrySet(BitConverter.GetBytes(kept), new byte[3000]))
        {
            kept++;
        }
        _pages.TakeCheckpoint(new BfsCore.SeqNum(1));
        Assert.False(tested.TrySet(BitConverter.GetBytes(kept), new byte[3000]));
        Assert.Equal(0, _pages.ModifiedPagesInEpoch);
        Assert.InRange(kept, 380, 399);
        Assert.True(tested.TrySet(BitConverter.GetBytes(0), new byte[2000]), "in the place of what is there");
    }

    [Fact]
    public void A_log_keeps_its_entries_by_number_until_they_are_dropped()
    {
        StateLog log = Open().Log("log");
        for (int i = 0; i < 20_000; i++)
        {
            Assert.True(log.TryAppend(BitConverter.GetBytes(i), out long number));
            Assert.Equal(i, number);
            Assert.True(i < 10_000 || log.DropFirst());
        }
        Assert.Equal((10_000, 20_000), (log.First, log.Next));
        Assert.True(log.TryGet(12_345, out ReadOnlySpan<byte> entry) && BitConverter.ToInt32(entry) == 12_345);
        Assert.False(log.TryGet(9_999, out _) || log.TryGet(20_000, out _) || log.TryGet(-1, out _));
        // Pages that are written in order are full: an entry takes 18 bytes with its key.
        Assert.InRange(_pages.SizeBytes - Open().FreeBytes, 10_000 * 18, 10_000 * 20);
    }

    [Fact]
    public void Collections_of_several_names_share_a_region_and_are_found_again()
    {
        StateCollections collections = Open();
        Assert.True(collections.Dictionary("a").TrySet("k"u8, "of a"u8));
        Assert.True(collections.Dictionary("b").TrySet("k"u8, "of b"u8));
        Assert.True(collections.Log("log").TryAppend("entry"u8, out _));
        StateCollections again = Open();
        Assert.True(again.Dictionary("a").TryGet("k"u8, out ReadOnlySpan<byte> value) && value.SequenceEqual("of a"u8));
        Assert.Equal((0, 1), (again.Dictionary("c").Count, again.Log("log").Next));
        for (int i = 3; i < StateCollections.Most; i++)
        {
            Assert.True(again.Dictionary($"{i}").TrySet([], []));
        }
        Assert.False(again.Dictionary("one too many").TrySet([], []));
        _pages.Window(0, 8).Modify<long>(0) = 1;
        Assert.Throws<ArgumentException>(Open);
    }
}
