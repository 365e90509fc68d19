using BfsCore.FileProtocol;

namespace BfsClient.Mount.Fuse;

// STATX, which adds the birth time. The kernel sends it only if a program wants that.
internal sealed partial class FuseSession
{
    /// <summary>STATX_BASIC_STATS and STATX_BTIME.</summary>
    private const uint BasicAndBirth = 0xfff;

    private async ValueTask StatxAsync(FuseRequest request)
    {
        Outcome<FileAttributes> outcome = OrAsFound(request, await _files.GetAttrAsync(request.Caller, request.Node));
        if (outcome.Failed)
        {
            ReplyError(request, outcome.Error);
            return;
        }
        FileAttributes file = outcome.Value;
        NoteSent(file);
        ReplyStruct(request, new FuseStatxOut
        {
            AttrValid = (ulong)(_options.AttributeMicros / MicrosPerSecond),
            AttrValidNanos = (uint)(_options.AttributeMicros % MicrosPerSecond * 1000),
            Mask = BasicAndBirth,
            BlockSize = PreferredBytes,
            Nlink = file.Nlink,
            Uid = file.Uid,
            Gid = file.Gid,
            Mode = file.Mode,
            Inode = _inodeNumbers.Of(file.Handle),
            Size = file.SizeBytes,
            Blocks = file.Blocks512,
            Atime = TimeOf(file.AtimeNanos),
            Btime = TimeOf(file.BtimeNanos),
            Ctime = TimeOf(file.CtimeDateNanos),
            Mtime = TimeOf(file.MtimeNanos),
            // The kernel's encoding: 12 bits of the major number amid the minor.
            RdevMajor = (file.Rdev >> 8) & 0xfff,
            RdevMinor = (file.Rdev & 0xff) | ((file.Rdev >> 12) & 0xfff00),
        });
    }

    private static FuseTime TimeOf(long nanos) => new() { Seconds = Seconds(nanos), Nanos = NanosOfSecond(nanos) };
}
