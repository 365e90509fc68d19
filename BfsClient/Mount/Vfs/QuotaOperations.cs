using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>Sets and lists quotas, and finds the names of the directories that have one.</summary>
internal sealed class QuotaOperations(OrderedRpc rpc, Mutator mutator, OpenFiles files, OpenOperations opens,
    ListingOperations listings, AttributeOperations attributes)
{
    private delegate bool EntryTest(in DirectoryEntry entry, FileHandle wanted);

    /// <inheritdoc cref="FileOperations.SetQuotaAsync"/>
    public ValueTask<Errno> SetAsync(in Credentials cred, FileHandle file, QuotaKind kind, uint uid, ulong maxBytes,
        ulong maxFiles, CallToken? call)
    {
        byte[] arguments = new byte[1 + sizeof(uint) + (2 * sizeof(ulong))];
        WireWriter writer = new(arguments);
        writer.U8((byte)kind);
        writer.U32(uid);
        writer.U64(maxBytes);
        writer.U64(maxFiles);
        return mutator.MutateAsync(new OpaqueMutation(FileOp.SetQuota, cred, file, arguments), call);
    }

    /// <inheritdoc cref="FileOperations.GetQuotasAsync"/>
    public async ValueTask<Outcome<int>> ListAsync(Credentials cred, FileHandle file, ulong first,
        Memory<byte> destination, CallToken? call)
    {
        OpBuffer buffer = rpc.Rent();
        WireWriter writer = buffer.Begin(FileOp.GetQuotas, cred, file);
        writer.U64(first);
        writer.U16(FileLimits.MaxQuotas);
        InvokeResult result = await rpc.ReadAsync(buffer.Written(writer), destination, call);
        return new Outcome<int>(result.Status, result.BodyBytes);
    }

    /// <summary>
    /// Finds a directory's name. Handles can be guessed, so the caller must be able to walk there from the root.
    /// </summary>
    public async ValueTask<Outcome<FoundName>> FindNameAsync(Credentials cred, FileHandle directory, CallToken? call)
    {
        Outcome<FoundName> up = await FindEntryAsync(cred, directory,
            static (in entry, _) => entry.Name.SequenceEqual(".."u8), directory, call);
        Errno error = up.Failed ? up.Error : await CheckReachableAsync(cred, up.Value.Entry, call);
        return error != Errno.Ok ? error : await FindEntryAsync(cred, up.Value.Entry,
            static (in entry, wanted) => entry.Attributes.Handle == wanted && !entry.Name.SequenceEqual("."u8),
            directory, call);
    }

    /// <summary>Whether the caller may search a directory and all its ancestors.</summary>
    private async ValueTask<Errno> CheckReachableAsync(Credentials cred, FileHandle directory, CallToken? call)
    {
        // As many as a path of PATH_MAX bytes has.
        const int maxDepth = 2048;
        for (int depth = 0; depth < maxDepth; depth++)
        {
            Outcome<FileAttributes> parent = await attributes.LookupAsync(cred, directory, ".."u8, call);
            if (parent.Failed || directory == parent.Value.Handle)
            {
                return parent.Error;
            }
            directory = parent.Value.Handle;
        }
        return Errno.ENAMETOOLONG;
    }

    private async ValueTask<Outcome<FoundName>> FindEntryAsync(Credentials cred, FileHandle directory, EntryTest test,
        FileHandle wanted, CallToken? call)
    {
        Outcome<OpenFile> open = await opens.OpenDirectoryAsync(cred, directory, call);
        if (open.Failed)
        {
            return open.Error;
        }
        FoundName? found = null;
        Errno error = Errno.Ok;
        for (ulong cookie = 0, next; found is null && error == Errno.Ok; cookie = next)
        {
            error = await listings.ReadAsync(open.Value, cookie, FileLimits.MaxTransferBytes, call);
            next = cookie;
            while (error == Errno.Ok && found is null && listings.TryPeekEntry(open.Value, out DirectoryEntry entry))
            {
                found = test(entry, wanted)
                    ? new FoundName(directory, entry.Attributes.Handle, entry.Name.ToArray()) : null;
                next = entry.NextCookie;
                open.Value.NextEntry();
            }
            if (error == Errno.Ok && next == cookie)
            {
                error = Errno.ENOENT;
            }
        }
        files.Release(open.Value);
        return found is { } name ? name : error;
    }
}
