using System.Globalization;
using System.Text;
using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsCore;
using BfsDrive.Encryption;
using BfsDrive.Protocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>
/// Names and creates conflict files. It asks the replicas for all that it needs, because the cache and the key table
/// would wait for the queue that is recovering.
/// </summary>
/// <param name="rpc">Below the <see cref="DurableInvoker"/>.</param>
/// <param name="self">The mount's own credentials.</param>
/// <param name="unlock">Opens the keyring of an encrypted directory with this mark; null without a grant.</param>
/// <param name="host">This machine's name.</param>
internal sealed class ConflictFiles(IRpcInvoker rpc, Credentials self, Func<Keyring, EncryptionMark, KeyChain?> unlock,
    string host)
{
    /// <summary>Only its owner may use a copy: the original's group and ACL are not known.</summary>
    private const uint CopyMode = 0x180;

    private const int MaxHostLength = 64;

    /// <summary>If a name is taken, numbers up to this one are appended until it is free.</summary>
    private const int MaxNumber = 1000;

    /// <summary>
    /// Bounds the Clones for one copy, because all other changes wait for it. They cover 64 GiB of chunks, or 256 MiB
    /// of pages.
    /// </summary>
    private const int MaxClones = 256;

    private readonly PathFinder _paths = new(rpc, self);
    private readonly Dictionary<uint, KeyChain?> _keys = [];
    private readonly byte[] _operation = new byte[Limits.MaxOperationBytes];
    private readonly byte[] _body = new byte[Limits.MaxResultBytes];
    private int _bodyBytes;

    /// <summary>
    /// A request has failed with EIO: the replicas no longer serve this mount, so the results of this delivery cannot
    /// be trusted.
    /// </summary>
    public bool HasFailed { get; private set; }

    private WireReader Body => new(_body.AsSpan(0, _bodyBytes));

    /// <summary>A delivery begins. Keyrings may have changed since the last.</summary>
    public void Begin()
    {
        _keys.Clear();
        _paths.Forget();
        HasFailed = false;
    }

    /// <summary>A free name for a conflict file, in the next directory of the change's path that exists.</summary>
    /// <returns>Null if none is left. An encrypted file never leaves its encrypted directory.</returns>
    public async ValueTask<Place?> NextPlaceAsync(LateChange change)
    {
        await CompletePathAsync(change);
        while (change.Tried < change.Path.Length)
        {
            FileHandle directory = change.Path[change.Tried++].Directory;
            if (await AskAsync(FileOp.GetAttr, change, directory) != Errno.Ok)
            {
                continue;
            }
            FileAttributes found = Body.Attributes();
            if (found.Nlink > 0 && found.Encryption.SharesKeysWith(change.Before.Mark)
                && await FindFreeNameAsync(change, found) is { } name)
            {
                return new Place(found.Handle, name);
            }
        }
        return null;
    }

    public async ValueTask<bool> ExistsAsync(LateChange change, FileHandle file) =>
        await AskAsync(FileOp.GetAttr, change, file) == Errno.Ok;

    public async ValueTask<FileHandle?> LookUpAsync(LateChange change, Place place) =>
        await AskAsync(FileOp.Lookup, change, place.Directory, place.Name) == Errno.Ok ? Body.Attributes().Handle
            : null;

    /// <summary>Creates a conflict file with the content that a change builds on, as far as that exists.</summary>
    /// <returns>Null if no directory takes it.</returns>
    public async ValueTask<(FileHandle File, Place Place, bool IsWhole)?> CreateCopyAsync(LateChange change)
    {
        while (await NextPlaceAsync(change) is { } place)
        {
            // With the same salt, the original's ciphertext is valid in the copy.
            CreateMutation create = new(FileOp.Create, change.Credentials, place.Directory, place.Name, CopyMode)
            {
                Salt = change.Before.Mark.Exists ? change.Before.Mark.Salt : null,
            };
            if (await MutateAsync(create) == Errno.Ok)
            {
                FileHandle copy = create.Result.Created.Handle;
                return (copy, place, await CopyContentAsync(change, copy));
            }
        }
        return null;
    }

    /// <summary>The change's path in plaintext, for messages.</summary>
    /// <param name="instead">A name to show instead of the change's own: the last result of
    /// <see cref="NextPlaceAsync"/>.</param>
    public async ValueTask<string> PathOfAsync(LateChange change, Place? instead = null)
    {
        await CompletePathAsync(change);
        PathStep[] path = change.Path;
        if (instead is not null)
        {
            path = path[(change.Tried - 1)..];
            path[0] = path[0] with { Name = instead.Name };
        }
        if (path[0].Name.Length == 0)
        {
            return $"inode {change.File.Inode}";
        }
        List<string> names = [];
        foreach (PathStep step in path.Reverse())
        {
            names.Add(step.Name.Length == 0 ? "..."
                : PrintableName.Of(await PlainNameAsync(change, step) ?? step.Name));
        }
        return "/" + string.Join('/', names);
    }

    /// <summary>The name that the change removes or moves, in plaintext for messages; empty if it has none.</summary>
    public async ValueTask<string> SourceNameOfAsync(LateChange change) => change.Source is not { } source ? ""
        : PrintableName.Of(await PlainNameAsync(change, new(source.Directory, change.Before.Mark, source.Name))
            ?? source.Name);

    /// <summary>
    /// Corrects the change's path from the replicas, but only once, because <see cref="LateChange.Tried"/> is an index
    /// into it.
    /// </summary>
    private async ValueTask CompletePathAsync(LateChange change)
    {
        if (!change.IsPathComplete)
        {
            change.Path = await _paths.CompleteAsync(change.Credentials, change.Path);
            change.IsPathComplete = true;
        }
    }

    private async ValueTask<byte[]?> FindFreeNameAsync(LateChange change, FileAttributes directory)
    {
        DirectoryKey? key = directory.IsEncrypted ? (await KeysOfAsync(change))?.Find(directory.Encryption.Key) : null;
        if (directory.IsEncrypted && key is null)
        {
            return null;
        }
        byte[] original = await PlainNameAsync(change, change.Path[0]) is { Length: > 0 } known ? known
            : Encoding.UTF8.GetBytes($"inode-{change.File.Inode}");
        for (int number = 1; number <= MaxNumber; number++)
        {
            byte[] suffix = SuffixOf(change, number);
            byte[] name = [.. Shorten(original, FileLimits.MaxNameBytes - suffix.Length), .. suffix];
            name = key?.EncryptName(directory.Encryption.Salt, name) ?? name;
            Errno status = await AskAsync(FileOp.Lookup, change, directory.Handle, name);
            if (status != Errno.Ok)
            {
                return status == Errno.ENOENT ? name : null;
            }
        }
        return null;
    }

    /// <summary>The suffix has the change's time in UTC, and no character that Windows forbids.</summary>
    private byte[] SuffixOf(LateChange change, int number)
    {
        DateTime time = DateTime.UnixEpoch.AddTicks(Math.Max(change.TimeNanos, change.BaseNanos) / 100);
        string machine = string.Concat(host.Take(MaxHostLength).Select(c => char.IsAsciiLetterOrDigit(c) ? c : '-'));
        string suffix = string.Create(CultureInfo.InvariantCulture, $".conflict-{machine}-{time:yyyyMMdd-HHmmss}");
        return Encoding.ASCII.GetBytes(number == 1 ? suffix : $"{suffix}-{number}");
    }

    /// <summary>Truncates a name without splitting a UTF-8 character.</summary>
    private static byte[] Shorten(byte[] name, int maxBytes)
    {
        int length = Math.Min(name.Length, maxBytes);
        while (length > 0 && length < name.Length && (name[length] & 0xC0) == 0x80)
        {
            length--;
        }
        return name[..length];
    }

    private async ValueTask<byte[]?> PlainNameAsync(LateChange change, PathStep step) =>
        step.Mark.Exists ? (await KeysOfAsync(change))?.DecryptName(step.Mark, step.Name) : step.Name;

    private async ValueTask<KeyChain?> KeysOfAsync(LateChange change)
    {
        if (Array.Find(change.Path, step => step.Mark.IsRoot) is not { } root)
        {
            return null;
        }
        if (!_keys.TryGetValue(root.Mark.Keyring, out KeyChain? keys))
        {
            Errno status =
                await AskAsync(FileOp.GetExtended, change, root.Directory, KeyringLayout.AttributeName.ToArray());
            keys = status == Errno.Ok && Keyring.Parse(Body.ToEnd()) is { } ring ? unlock(ring, root.Mark) : null;
            _keys[root.Mark.Keyring] = keys;
        }
        return keys;
    }

    /// <summary>
    /// Copies the file up to the length that this mount knew. The copy gets the file's current bytes, because the
    /// replicas keep no earlier version.
    /// </summary>
    /// <returns>Whether the copy has that whole length.</returns>
    private async ValueTask<bool> CopyContentAsync(LateChange change, FileHandle copy)
    {
        ulong size = change.KeptBytes;
        return (size <= BlockPrediction.MaxWrittenBytes && await CopyPagesAsync(change, copy, size))
            || (!change.Before.Mark.Exists && await CloneAsync(change, copy, size));
    }

    /// <summary>
    /// Copies with Read and Write. Stops at the first chunk, because a Read does not return chunk data.
    /// </summary>
    private async ValueTask<bool> CopyPagesAsync(LateChange change, FileHandle copy, ulong size)
    {
        ulong offset = 0;
        while (offset < size && await ReadAsync(change, offset) == Errno.Ok)
        {
            int length = (int)Math.Min((ulong)_bodyBytes, size - offset);
            if (change.Before.Mark.Exists && length < _bodyBytes)
            {
                // A part of a block cannot be decrypted.
                length -= length % EncryptedBlocks.StoredBytes;
            }
            if (length == 0 || await MutateAsync(WriteOf(change, copy, offset, _body.AsSpan(0, length))) != Errno.Ok)
            {
                break;
            }
            offset += (ulong)length;
            if (length < FileLimits.MaxTransferBytes)
            {
                break;
            }
        }
        return offset == size;
    }

    private async ValueTask<bool> CloneAsync(LateChange change, FileHandle copy, ulong size)
    {
        ulong offset = 0;
        for (int i = 0; i < MaxClones && offset < size; i++)
        {
            if (await CloneNextAsync(change, copy, offset) != Errno.Ok
                || BitConverter.ToUInt32(_body, _bodyBytes - sizeof(uint)) is not (> 0 and var copied))
            {
                break;
            }
            offset += copied;
        }
        AttributeChange cut = new(SetAttrMask.Size, 0, 0, 0, size, 0, 0);
        return offset > size ? await MutateAsync(new SetAttrMutation(change.Credentials, copy, cut)) == Errno.Ok
            : offset == size;
    }

    private ValueTask<Errno> CloneNextAsync(LateChange change, FileHandle copy, ulong offset)
    {
        WireWriter writer = Begin(FileOp.Clone, change, copy);
        writer.U64(offset);
        writer.Handle(change.File);
        writer.U64(offset);
        writer.U32(ChunkWire.MaxCloneBytes);
        return InvokeAsync(writer.Length, readOnly: false);
    }

    private static OpaqueMutation WriteOf(LateChange change, FileHandle copy, ulong offset, ReadOnlySpan<byte> data)
    {
        if (!change.Before.Mark.Exists)
        {
            return new(FileOp.Write, change.Credentials, copy, [.. BitConverter.GetBytes(offset), 0, .. data]);
        }
        using BlockUpdate update = new();
        data.CopyTo(update.Add(offset / EncryptedBlocks.StoredBytes, data.Length));
        byte[] arguments = new byte[update.ArgumentBytes];
        WireWriter writer = new(arguments);
        update.WriteArguments(ref writer);
        return new(FileOp.WriteBlocks, change.Credentials, copy, arguments[..writer.Length]);
    }

    private ValueTask<Errno> ReadAsync(LateChange change, ulong offset)
    {
        WireWriter writer = Begin(FileOp.Read, change, change.File);
        writer.U64(offset);
        writer.U32(FileLimits.MaxTransferBytes);
        return InvokeAsync(writer.Length, readOnly: true);
    }

    private ValueTask<Errno> AskAsync(FileOp op, LateChange change, FileHandle file, byte[]? name = null)
    {
        WireWriter writer = Begin(op, change, file);
        if (name is not null)
        {
            writer.Name(name);
        }
        return InvokeAsync(writer.Length, readOnly: true);
    }

    private async ValueTask<Errno> MutateAsync(Mutation mutation)
    {
        WireWriter writer = new(_operation);
        mutation.Write(ref writer);
        Errno status = await InvokeAsync(writer.Length, readOnly: false);
        return mutation.ReadResult(status, Body);
    }

    private WireWriter Begin(FileOp op, LateChange change, FileHandle file)
    {
        WireWriter writer = new(_operation);
        change.Credentials.Write(ref writer, op);
        writer.Handle(file);
        return writer;
    }

    private async ValueTask<Errno> InvokeAsync(int bytes, bool readOnly)
    {
        InvokeResult result = await rpc.InvokeAsync(_operation.AsMemory(0, bytes), readOnly, _body, call: null,
            readOnly ? Delivery.Priority : Delivery.Priority | Delivery.Durable);
        _bodyBytes = result.BodyBytes;
        HasFailed |= result.Status == Errno.EIO;
        return result.Status;
    }
}
