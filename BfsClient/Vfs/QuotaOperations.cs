using BfsCore.FileProtocol;

namespace BfsClient.FileSystem;

// Limits for users and directories.
public sealed partial class RemoteFileSystem
{
    public ValueTask<Errno> SetQuotaAsync(in Caller caller, FileHandle file, QuotaKind kind, uint uid, ulong mostBytes,
        ulong mostFiles)
    {
        byte[] arguments = new byte[1 + sizeof(uint) + (2 * sizeof(ulong))];
        WireWriter writer = new(arguments);
        writer.U8((byte)kind);
        writer.U32(uid);
        writer.U64(mostBytes);
        writer.U64(mostFiles);
        return _drive.ChangeAsync(new OpaqueMutation(FileOp.SetQuota, AskerOf(caller), file, arguments), caller.Call);
    }

    public async ValueTask<Outcome<int>> GetQuotasAsync(Caller caller, FileHandle file, ulong first,
        Memory<byte> destination)
    {
        OpBuffer buffer = _drive.Rent();
        WireWriter writer = buffer.Begin(FileOp.GetQuotas, AskerOf(caller), file);
        writer.U64(first);
        writer.U16(FileLimits.MaxQuotas);
        InvokeResult result = await _drive.AskAsync(buffer.Written(writer), destination, caller.Call);
        return new Outcome<int>(result.Status, result.BodyBytes);
    }

    ValueTask<Outcome<int>> IFileOperations.GetQuotasAsync(in Caller caller, FileHandle file, ulong first,
        Memory<byte> destination) => GetQuotasAsync(caller, file, first, destination);

    /// <summary>Anybody can guess a handle, so the caller must be able to walk from the root to the name.</summary>
    public async ValueTask<Outcome<FoundName>> FindNameAsync(Caller caller, FileHandle directory)
    {
        Outcome<FoundName> up = await FindEntryAsync(caller, directory,
            static (in entry, _) => entry.Name.SequenceEqual(".."u8), directory);
        Errno error = up.Failed ? up.Error : await CheckReachableAsync(caller, up.Value.Entry);
        return error != Errno.Ok ? error : await FindEntryAsync(caller, up.Value.Entry,
            static (in entry, wanted) => entry.Attributes.Handle == wanted && !entry.Name.SequenceEqual("."u8),
            directory);
    }

    /// <summary>Whether the caller may search a directory and all above it.</summary>
    private async ValueTask<Errno> CheckReachableAsync(Caller caller, FileHandle directory)
    {
        // As many as a path of PATH_MAX bytes has.
        const int maxDepth = 2048;
        for (int depth = 0; depth < maxDepth; depth++)
        {
            Outcome<FileAttributes> parent = await LookupAsync(caller, directory, ".."u8);
            if (parent.Failed || directory == FileHandle.Root)
            {
                return parent.Error;
            }
            directory = parent.Value.Handle;
        }
        return Errno.ENAMETOOLONG;
    }

    private delegate bool EntryTest(in DirectoryEntry entry, FileHandle wanted);

    private async ValueTask<Outcome<FoundName>> FindEntryAsync(Caller caller, FileHandle directory, EntryTest test,
        FileHandle wanted)
    {
        Outcome<OpenFile> open = await OpenDirectoryAsync(caller, directory);
        if (open.Failed)
        {
            return open.Error;
        }
        FoundName? found = null;
        Errno error = Errno.Ok;
        for (ulong cookie = 0, next; found is null && error == Errno.Ok; cookie = next)
        {
            error = await ReadDirectoryAsync(open.Value, cookie, FileLimits.MaxTransferBytes, caller.Call);
            next = cookie;
            while (error == Errno.Ok && found is null && TryPeekEntry(open.Value, out DirectoryEntry entry))
            {
                found = test(entry, wanted)
                    ? new FoundName(directory, entry.Attributes.Handle, entry.Name.ToArray()) : null;
                next = entry.NextCookie;
                NextEntry(open.Value);
            }
            error = error == Errno.Ok && next == cookie ? Errno.ENOENT : error;
        }
        Release(open.Value);
        return found is { } name ? name : error;
    }
}

/// <summary>A name in a directory, and what it stands for.</summary>
public readonly record struct FoundName(FileHandle Directory, FileHandle Entry, ReadOnlyMemory<byte> Name);
