using BfsClient.Mount.Fuse;
using BfsDrive.Protocol;
using Attributes = BfsDrive.Protocol.FileAttributes;

namespace BfsTests.Fuse;

/// <summary>
/// Attributes that reach the kernel in an order of which requests in a row show nothing; <see cref="FuseSessionTests"/>
/// has the rest.
/// </summary>
public class KernelViewTests
{
    private const int MaxNodes = 64;

    private readonly KernelView _view = new(MaxNodes);

    [Fact]
    public void The_first_attributes_of_a_node_hold()
    {
        _view.NoteSent(Of(5, ctime: 1), lookups: 1);
        Assert.True(Hold(Of(5, ctime: 1)));
    }

    [Fact]
    public void Older_attributes_that_come_later_may_be_those_that_the_kernel_takes()
    {
        _view.NoteSent(Of(5, ctime: 2), lookups: 1);
        _view.NoteSent(Of(5, ctime: 1), lookups: 1);
        _view.NoteSent(Of(5, ctime: 2), lookups: 1);
        Assert.False(Hold(Of(5, ctime: 2)));
        Assert.True(Hold(Of(5, ctime: 2)));
    }

    [Fact]
    public void Pages_do_not_hold_after_a_change_was_undone()
    {
        _view.NoteSent(Of(5, ctime: 1), lookups: 1);
        _view.PagesDropped(Of(5, ctime: 1));
        Assert.True(_view.Opened(Of(5, ctime: 1), out _));
        _view.NoteSent(Of(5, ctime: 2));
        Assert.False(_view.Opened(Of(5, ctime: 1), out bool attributesHold) || attributesHold);
        _view.PagesDropped(Of(5, ctime: 1));
        _view.InvalidateAll();
        Assert.False(_view.Opened(Of(5, ctime: 1), out attributesHold) || attributesHold);
    }

    [Fact]
    public void An_evicted_node_is_not_taken_for_a_new_one()
    {
        _view.NoteSent(Of(5, ctime: 1), lookups: 1);
        for (uint inode = 6; inode < 5 + MaxNodes + 1; inode++)
        {
            _view.NoteSent(Of(inode, ctime: 1), lookups: 1);
        }
        _view.NoteSent(Of(5, ctime: 2), lookups: 1);
        Assert.False(Hold(Of(5, ctime: 2)));
    }

    [Fact]
    public void Eviction_spares_the_newest_nodes()
    {
        for (uint inode = 1; inode <= MaxNodes + 1; inode++)
        {
            _view.NoteSent(Of(inode, ctime: 1) with { Mode = 0x81a4 }, lookups: 1);
        }
        Assert.False(Hold(Of(1, ctime: 1)));
        Assert.True(Hold(Of(MaxNodes, ctime: 1)));
    }

    [Fact]
    public void New_nodes_are_known_exactly_after_an_eviction()
    {
        for (uint inode = 1; inode <= 3 * MaxNodes; inode++)
        {
            _view.NoteSent(Of(inode, ctime: 1), lookups: 2);
        }
        Assert.True(Hold(Of(3 * MaxNodes, ctime: 1)));
        ulong evicted = Of(1, ctime: 1).Handle.Packed;
        Assert.False(_view.Forget(evicted, lookups: 1));
        Assert.True(_view.Forget(evicted, lookups: 1));
    }

    private bool Hold(in Attributes attributes)
    {
        _view.Opened(attributes, out bool hold);
        return hold;
    }

    private static Attributes Of(uint inode, long ctime) =>
        new() { Handle = new FileHandle(inode, 1), CtimeNanos = ctime };
}
