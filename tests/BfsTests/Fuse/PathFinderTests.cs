using System.Text;
using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;
using BfsTests.Snfsd;

namespace BfsTests.Fuse;

/// <summary>A late change is for /a/b/c/file, and its mount has forgotten some of that path.</summary>
public sealed class PathFinderTests : IDisposable
{
    private static readonly Credentials s_root = new(0, 0, []), s_user = new(1000, 1000, []);

    private readonly TestVolume _volume = new();
    private readonly FileHandle _a, _b, _c;

    public PathFinderTests()
    {
        _a = _volume.NewDirectory(FileHandle.Root, "a", mode: 0x1c9);
        _b = _volume.NewDirectory(_a, "b");
        _c = _volume.NewDirectory(_b, "c");
    }

    public void Dispose() => _volume.Dispose();

    [Fact]
    public async Task A_name_is_found_in_a_directory_whose_listing_takes_several_requests()
    {
        for (int i = 0; i < 400; i++)
        {
            _volume.NewFile(_b, $"{i}".PadRight(FileLimits.MaxNameBytes, 'x'));
        }
        Assert.Equal("a/b/c/file", await CompleteAsync(s_root, Step(_c, "file"), Step(FileHandle.Root, "")));
    }

    [Fact]
    public async Task The_path_of_a_subdirectorys_mount_begins_at_the_root() =>
        Assert.Equal("a/b/c/file", await CompleteAsync(s_root, Step(_c, "file"), Step(_b, "c")));

    [Fact]
    public async Task The_path_of_a_confined_client_begins_at_its_directory()
    {
        _volume.AsConfined("a");
        Assert.Equal("b/c/file", await CompleteAsync(s_root, Step(_c, "file"), Step(_a, "")));
    }

    [Fact]
    public async Task A_directory_that_nobody_may_list_leaves_a_gap_unless_the_name_is_known()
    {
        Assert.Equal("/c/file", await CompleteAsync(s_user, Step(_c, "file"), Step(FileHandle.Root, "")));
        Assert.Equal("a/b/c/file",
            await CompleteAsync(s_user, Step(_c, "file"), Step(_b, "c"), Step(_a, "b"), Step(FileHandle.Root, "")));
    }

    [Fact]
    public async Task A_removed_directory_keeps_its_known_place()
    {
        _volume.AsConfined("a");
        Assert.Equal(Errno.Ok, _volume.Remove(FileOp.Rmdir, _b, "c", held: _c).Status);
        Assert.Equal("b/c/file", await CompleteAsync(s_root, Step(_c, "file"), Step(_b, "c"), Step(_a, "")));
    }

    private static PathStep Step(FileHandle directory, string name) => new(directory, default, TestVolume.Bytes(name));

    /// <param name="self">The mount's credentials. The change is always a user's.</param>
    private async Task<string> CompleteAsync(Credentials self, params PathStep[] known)
    {
        PathStep[] path = await new PathFinder(new Replicas(_volume), self).CompleteAsync(s_user, known);
        return string.Join('/', path.Reverse().Select(step => Encoding.UTF8.GetString(step.Name)));
    }

    private sealed class Replicas(TestVolume volume) : IRpcInvoker
    {
        public int Outstanding => 0;

        public ValueTask<InvokeResult> InvokeAsync(ReadOnlyMemory<byte> operation, bool readOnly, Memory<byte> body,
            CallToken? call = null, Delivery delivery = Delivery.Normal)
        {
            Reply reply = volume.Execute(operation.Span);
            reply.Body.CopyTo(body);
            return new(new InvokeResult(reply.Status, reply.Body.Length));
        }

        public void CancelQueued(CallToken call)
        {
        }
    }
}
