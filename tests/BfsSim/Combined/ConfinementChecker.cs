using System.Text;
using BfsDrive.Protocol;
using BfsReplica.FileService;
using BfsReplica.FileService.Storage;

namespace BfsSim.Combined;

/// <summary>A confined client succeeds only with files that a walk down from its directory finds.</summary>
internal static class ConfinementChecker
{
    public const string Top = "top";

    /// <summary>Call right after an operation of such a client has executed.</summary>
    public static void Check(DriveService service, ReadOnlySpan<byte> operation, ReadOnlySpan<byte> result)
    {
        var reader = new WireReader(operation);
        var op = (FileOp)reader.U16();
        reader.Bytes((2 + reader.U16()) * sizeof(uint));
        FileHandle handle = reader.Handle();
        if (BitConverter.ToInt32(result) != 0 || handle.IsOfSnapshot() || op is not (FileOp.Lookup or FileOp.Read
            or FileOp.Readdir or FileOp.Create or FileOp.Mkdir or FileOp.Write or FileOp.WriteParts or FileOp.SetAttr
            or FileOp.Unlink or FileOp.Rmdir or FileOp.Rename or FileOp.Link or FileOp.Symlink or FileOp.SetExtended))
        {
            return;
        }
        Volume volume = service.Volume;
        uint top = service.Directories.Find(volume.PeekInode(FileHandle.Root.Inode), Encoding.ASCII.GetBytes(Top));
        SimulationException.Require(volume.PeekInode(handle.Inode).Nlink == 0 || Leads(service, top, handle.Inode),
            $"a confined client's {op} succeeds on inode {handle.Inode}, which is outside");
    }

    private static bool Leads(DriveService service, uint from, uint wanted)
    {
        if (from == 0 || from == wanted || !service.Volume.PeekInode(from).IsDirectory)
        {
            return from == wanted;
        }
        List<uint> entries = [];
        service.Directories.Visit(service.Volume.PeekInode(from), 0, ref entries,
            static (ref List<uint> all, ulong _, uint inode, scoped ReadOnlySpan<byte> _) =>
            {
                all.Add(inode);
                return true;
            });
        return entries.Exists(entry => Leads(service, entry, wanted));
    }
}
