using System.Runtime.InteropServices;
using BfsDrive.Protocol;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Operations;

/// <summary>The files that a mount has open when it removes a name. Such a file becomes an orphan.</summary>
/// <param name="expected">If not null, the mount may be opening any regular file but this one.</param>
internal readonly ref struct HeldHandles(ReadOnlySpan<byte> handles, bool holdsAny, FileHandle? expected)
{
    /// <summary>In place of the count: the mount may hold any file.</summary>
    private const ushort Any = 0xffff;

    private readonly ReadOnlySpan<FileHandle> _handles = MemoryMarshal.Cast<byte, FileHandle>(handles);

    public static bool TryRead(scoped ref WireReader reader, Volume volume, out HeldHandles held)
    {
        int count = reader.U16();
        bool any = count == Any;
        ReadOnlySpan<byte> listed = reader.Bytes(any ? 0 : count * FileHandle.SizeBytes);
        bool expects = volume.Has(Feature.ExpectedRemovals) && reader.Remaining > 0;
        held = new HeldHandles(listed, any, expects ? reader.Handle() : null);
        return reader.Ok && (any || count <= FileLimits.MaxHeldHandles);
    }

    public bool Contains(FileHandle handle, bool isRegular) => _handles.Contains(handle) || holdsAny
        || (isRegular && expected is not null && expected != handle);
}
