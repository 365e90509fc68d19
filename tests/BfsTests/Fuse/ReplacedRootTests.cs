using System.Runtime.InteropServices;
using BfsClient.Mount.Fuse;
using BfsDrive.Protocol;
using static BfsTests.Fuse.TestKernel;

namespace BfsTests.Fuse;

/// <summary>The mount of a subdirectory shows whichever directory has its path, and nothing above it.</summary>
public sealed class ReplacedRootTests : IDisposable
{
    private const ulong Top = 1;

    private readonly TestDrive _drive = TestDrive.Started();
    private readonly TimedMount _whole;
    private readonly TestKernel _kernel;
    private readonly FileHandle _site;

    public ReplacedRootTests()
    {
        _whole = new TimedMount(_drive, delegates: false);
        _site = _whole.Mkdir("site");
        _kernel = new TimedMount(_drive, delegates: false,
            adjust: (options, _) => options with { Subdirectory = "site" }).NewKernel();
    }

    public void Dispose() => _drive.Dispose();

    [Fact]
    public void The_retry_of_a_call_finds_the_directory_that_was_made_again()
    {
        Assert.Equal(Errno.Ok, _drive.Wait(_whole.Files.RmdirAsync(LoopMount.Root, FileHandle.Root, "site"u8)));
        FileHandle index = _whole.Create("index", _whole.Mkdir("site")).Handle;

        Assert.Equal(Errno.ESTALE, Status(FuseOpcode.Lookup, Top, Name("index")));

        Assert.Equal(index.Packed, LookUp(Top, "index"));
    }

    [Fact]
    public void After_an_exchange_cached_names_are_stale_and_changes_go_to_the_new_directory()
    {
        _whole.Create("index", _site);
        ulong former = LookUp(Top, "index");
        FileHandle next = _whole.Mkdir("next"), draft = _whole.Create("draft", next).Handle;
        Assert.Equal(Errno.Ok, _drive.Wait(_whole.Files.RenameAsync(LoopMount.Root, FileHandle.Root, "next"u8,
            FileHandle.Root, "site"u8, RenameFlags.Exchange)));
        _drive.Idle(1);

        Assert.Equal(Errno.Ok, Status(FuseOpcode.Rename, Top, Bytes(new FuseRenameIn { NewDirectory = Top }),
            Name("draft"), Name("index")));

        Assert.Equal(draft, _whole.Find("index", next).Value.Handle);
        Assert.Equal(Errno.ESTALE, Status(FuseOpcode.Open, former, Bytes(new FuseOpenIn())));
    }

    [Fact]
    public void A_directory_that_was_moved_away_stays_mounted_while_its_path_is_free()
    {
        FileHandle index = _whole.Create("index", _site).Handle;
        Assert.Equal(Errno.Ok, _drive.Wait(_whole.Files.RenameAsync(LoopMount.Root, FileHandle.Root, "site"u8,
            FileHandle.Root, "old"u8, RenameFlags.None)));
        _drive.Idle(1);

        Assert.Equal(index.Packed, LookUp(Top, "index"));
    }

    [Fact]
    public void A_handle_leads_to_no_directory_outside_the_mount()
    {
        ulong outside = _whole.Mkdir("other").Packed;
        ulong inside = _drive.Wait(_whole.Files.MkdirAsync(LoopMount.Root, _site, "d"u8, 0x1ED)).Value.Handle.Packed;

        Assert.Equal((inside, Top, Top), (LookUp(inside, "."), LookUp(inside, ".."), LookUp(Top, "..")));
        Assert.Equal(Errno.ESTALE, Status(FuseOpcode.Lookup, outside, Name(".")));
        Assert.Equal(Errno.ESTALE, Status(FuseOpcode.Lookup, outside, Name("..")));
    }

    private Errno Status(FuseOpcode opcode, ulong node, params byte[][] parts) =>
        (Errno)(-_kernel.Ask(opcode, node, parts).Error);

    private ulong LookUp(ulong directory, string name)
    {
        (int error, byte[] body) = _kernel.Ask(FuseOpcode.Lookup, directory, Name(name));
        Assert.Equal(0, error);
        return MemoryMarshal.Read<FuseEntryOut>(body).NodeId;
    }
}
