using BfsClient.Mount.Rpc;
using BfsCore;
using BfsDrive.Protocol;
using BfsTests.Snfsd;

namespace BfsTests.Fuse;

public sealed class ClientLimitsTests
{
    private const uint Foreign = 50;
    private static readonly FileHandle Root = FileHandle.Root;

    [Fact]
    public void A_limited_mount_predicts_its_own_work_but_nothing_that_its_limits_refuse()
    {
        using var drive = TestDrive.Started(stepNanos: 50_000);
        using var calls = new TestVolume(1 << 20);
        var mount = new EncodedMount(drive);
        drive.Skip(TimeSpan.FromHours(1));
        calls.Instead = operation =>
        {
            byte[] body = new byte[Limits.MaxResultBytes];
            Task<InvokeResult> call = mount.InvokeAsync(operation, body).AsTask();
            for (int turn = 0; turn < 20; turn++)
            {
                drive.Pass(TimeSpan.FromMilliseconds(1));
            }
            Assert.True(call.IsCompleted);
            InvokeResult result = call.GetAwaiter().GetResult();
            return new Reply(result.Status, body[..result.BodyBytes]);
        };
        calls.SetAttr(Root, SetAttrMask.Mode, 0x1ff);
        FileHandle shared = calls.NewFile(Root, "shared", 0x1b0), program = calls.NewFile(Root, "program", 0x9ff);
        calls.SetAttr(shared, SetAttrMask.Gid, gid: Foreign);

        drive.Own.Rights = calls.AsLimited().Rights;
        mount = new EncodedMount(drive, delegates: true, uid: 1000);
        calls.Groups = [Foreign];
        FileHandle home = calls.NewDirectory(Root, "home");
        FileHandle[] own = [.. Enumerable.Range(0, 20).Select(i => calls.NewFile(home, $"{i}"))];
        Assert.InRange(mount.Predicted, 10, 20);
        Array.ForEach([shared, program], file => calls.GetAttr(file));

        Assert.Equal(Errno.EPERM, calls.SetAttr(own[^1], SetAttrMask.Gid, gid: Foreign).Status);
        Assert.Equal(Errno.EPERM, calls.Link(shared, home, "link").Status);
        calls.GetAttr(shared);
        Assert.Equal(Errno.EACCES, calls.Write(shared, 0, [1]).Status);
        Assert.Equal(0x81ffu, calls.Write(program, 0, [1], flags: 2).Attributes().Mode);
        calls.Gid = Foreign;
        Assert.All(Enumerable.Range(0, 3), i => Assert.Equal(1000u, calls.Create(home, $"new{i}").Attributes(1).Gid));
        Assert.Equal(0, mount.Mispredicted);
    }
}
