using BfsCore;
using BfsCore.Engine.Checkpoints;
using BfsCore.State;

namespace BfsTests.State;

/// <summary>The choice of sources for a transfer, and their windows (pitfall 29).</summary>
public sealed class FetchSourcesTests
{
    private const ulong All = 0b1110;

    private static ReplicaId Choose(FetchSources sources, ulong holders = All, ReplicaId? avoid = null)
    {
        Assert.True(sources.TryChoose(holders, avoid, out ReplicaId source, out int room));
        Assert.InRange(room, 1, FetchSources.MaxWindow);
        return source;
    }

    [Fact]
    public void Holders_are_asked_in_turn()
    {
        var sources = new FetchSources(4);
        Assert.Equal([1, 2, 3, 1], Enumerable.Range(0, 4).Select(_ => Choose(sources).Value));
        Assert.Equal(2, Choose(sources, 0b100).Value);
        Assert.False(sources.TryChoose(0, null, out _, out _));
    }

    [Fact]
    public void A_full_window_passes_the_turn_to_other_sources_until_a_reply_arrives()
    {
        var sources = new FetchSources(4);
        sources.Asked(new ReplicaId(1), FetchSources.FirstWindow);
        Assert.DoesNotContain(1, Enumerable.Range(0, 6).Select(_ => Choose(sources).Value));
        Assert.False(sources.TryChoose(0b10, null, out _, out _));
        sources.Settled(new ReplicaId(1), FetchSources.MinWindow);
        Assert.Equal(1, Choose(sources, 0b10).Value);
    }

    [Fact]
    public void A_wide_window_takes_whole_families_and_a_narrow_one_pieces()
    {
        var sources = new FetchSources(4);
        (ReplicaId wide, ReplicaId narrow) = (new(1), new(2));
        sources.Answered(wide, 2 * FetchSources.MaxWindow);
        sources.Asked(wide, FetchSources.MaxWindow - PagedState.Fanout + 1);
        Assert.False(sources.TryChoose(0b010, null, PagedState.Fanout, out _, out _));
        Assert.True(sources.TryChoose(0b010, null, wanted: 1, out _, out _));
        sources.Settled(wide, 1);
        Assert.True(sources.TryChoose(0b010, null, PagedState.Fanout, out _, out _));

        sources.Late(narrow);
        sources.Asked(narrow, sources.WindowOf(narrow) - FetchSources.MinWindow);
        Assert.True(sources.TryChoose(0b100, null, PagedState.Fanout, out _, out _));
    }

    [Fact]
    public void The_window_grows_with_replies_and_halves_with_timeouts()
    {
        var sources = new FetchSources(4);
        var one = new ReplicaId(1);
        for (int i = 0; i < 100; i++)
        {
            sources.Answered(one, 64);
        }
        Assert.Equal(FetchSources.MaxWindow, sources.WindowOf(one));
        sources.Late(one);
        Assert.Equal(FetchSources.MaxWindow / 2, sources.WindowOf(one));
        sources.Answered(one, 64);
        Assert.Equal((FetchSources.MaxWindow / 2) + 1, sources.WindowOf(one));
        for (int i = 0; i < 20; i++)
        {
            sources.Late(one);
        }
        Assert.Equal(FetchSources.MinWindow, sources.WindowOf(one));
        Assert.Equal(FetchSources.FirstWindow, sources.WindowOf(new ReplicaId(2)));
    }

    [Fact]
    public void A_liar_is_asked_only_if_there_is_no_other_source()
    {
        var sources = new FetchSources(4);
        sources.Lied(new ReplicaId(2));
        Assert.Equal(0b100ul, sources.Liars);
        Assert.DoesNotContain(2, Enumerable.Range(0, 6).Select(_ => Choose(sources).Value));
        Assert.Equal(2, Choose(sources, 0b100).Value);
    }

    /// <summary>
    /// Simulator seed 589: its answer had been damaged on the way, and the other holder said nothing.
    /// </summary>
    [Fact]
    public void A_suspected_liar_is_asked_when_all_others_fail()
    {
        var sources = new FetchSources(4);
        sources.Lied(new ReplicaId(1));
        Assert.True(sources.TryChoose(0b011, avoid: new ReplicaId(0), out ReplicaId source, out _));
        Assert.Equal(1, source.Value);
    }

    [Fact]
    public void A_failed_source_is_asked_again_only_if_it_is_the_only_one()
    {
        var sources = new FetchSources(4);
        var failed = new ReplicaId(1);
        Assert.DoesNotContain(1, Enumerable.Range(0, 6).Select(_ => Choose(sources, avoid: failed).Value));
        Assert.Equal(1, Choose(sources, 0b10, failed).Value);
    }

    [Theory]
    [InlineData(0b1011_0000, 2, 0b0011_0000)]
    [InlineData(0b1011_0000, 9, 0b1011_0000)]
    [InlineData(0, 3, 0)]
    public void The_lowest_bits_of_a_mask_are_selected(ulong mask, int count, ulong lowest) =>
        Assert.Equal(lowest, FetchSources.Lowest(mask, count));
}
