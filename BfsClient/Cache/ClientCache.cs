using System.Buffers;
using System.Diagnostics.CodeAnalysis;
using System.Runtime.CompilerServices;
using BfsCore.FileProtocol;

namespace BfsClient.FileSystem;

// Questions: what is known answers them, or the replicas do, and then it is known.
internal sealed partial class KnownDrive
{
    private static readonly int s_openedBytes = FileAttributes.WireBytes + DataCache.MaxFileBytes;

    public ValueTask<Outcome<FileAttributes>> LookUpAsync(in Credentials by, FileHandle directory, ReadOnlySpan<byte> name,
        CallToken? call) =>
        TryLookUp(by, directory, name, out Outcome<FileAttributes> known)
            ? new(known) : AskForNameAsync(by, directory, name.ToArray(), call);

    private bool TryLookUp(in Credentials by, FileHandle directory, ReadOnlySpan<byte> name,
        out Outcome<FileAttributes> answer)
    {
        answer = Errno.ENOENT;
        if (!_files.TryGetValue(directory.Packed, out CachedInode? parent) || parent.Dentries is not { } names
            || !MaySearch(by, parent) || IsDots(name) || !names.TryFind(name, out FileHandle handle))
        {
            return false;
        }
        if (handle != default)
        {
            if (!TryGetAttributes(handle, out FileAttributes attributes))
            {
                return false;
            }
            answer = attributes;
        }
        Hits++;
        return true;
    }

    private bool MaySearch(in Credentials by, CachedInode directory) => _users.Contains(by.Uid)
        && (directory.IsGranted(by, ToSearch) || (IsTakenForItself(by.Uid)
            && directory.TryGetLeased(out FileAttributes attributes) && by.IsGranted(attributes, ToSearch)));

    private static bool IsDots(ReadOnlySpan<byte> name) => name.SequenceEqual("."u8) || name.SequenceEqual(".."u8);

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<Outcome<FileAttributes>> AskForNameAsync(Credentials by, FileHandle directory, byte[] name,
        CallToken? call)
    {
        if (WhereToList(by, directory, name) is { } cookie)
        {
            await ListMoreAsync(by, directory, cookie, call);
            if (TryLookUp(by, directory, name, out Outcome<FileAttributes> listed))
            {
                return listed;
            }
        }
        // What is changed from now on may not be at the replicas when they are asked.
        long changes = _changes;
        if (!IsDrained)
        {
            await _delegation!.Queue.FlushAsync();
            if (TryLookUp(by, directory, name, out Outcome<FileAttributes> known))
            {
                return known;
            }
        }
        CacheStamp asked = _validity.Stamp(changes);
        OpBuffer buffer = Rent();
        WireWriter writer = buffer.Begin(FileOp.Lookup, by, directory);
        writer.Name(name);
        InvokeResult result =
            await _replicas.InvokeAsync(buffer.Written(writer).Operation, readOnly: true, buffer.Body, call);
        asked = result.IsLeased ? asked : asked.WithoutLease;
        WireReader body = buffer.Result(result);
        FileAttributes found = body.Attributes();
        bool isWhole = body.Ok;
        Return(buffer);
        if (result.Status is Errno.Ok or Errno.ENOENT)
        {
            LearnName(by, directory, name, result.Status == Errno.Ok ? found.Handle : default, asked);
        }
        if (result.Status != Errno.Ok || !isWhole)
        {
            return result.Status != Errno.Ok ? result.Status : Errno.EIO;
        }
        // ESTALE from a lookup means that the directory is gone. The name did lead to this file during the call.
        Outcome<FileAttributes> newest = await NewestAsync(by, found, asked, call);
        return newest.Error == Errno.ESTALE ? found : newest;
    }

    /// <inheritdoc cref="CachedInode.LeaseStamp"/>
    public long LeaseStampOf(FileHandle directory) =>
        _files.GetValueOrDefault(directory.Packed)?.LeaseStamp ?? CacheStamp.NoLease;

    /// <summary>The same, if a name in the directory is sure to lead to this file.</summary>
    public long LeaseStampOf(FileHandle directory, ReadOnlySpan<byte> name, FileHandle file) =>
        _files.GetValueOrDefault(directory.Packed) is { Dentries: { } names } parent
            && names.TryFind(name, out FileHandle named) && named == file ? parent.LeaseStamp : CacheStamp.NoLease;

    /// <inheritdoc cref="Validity.Holds"/>
    public bool LeaseHolds(FileHandle file, long stamp) => _validity.Holds(file, stamp);

    private void LearnName(in Credentials by, FileHandle directory, byte[] name, FileHandle handle, in CacheStamp asked)
    {
        _users.Add(by.Uid);
        if (!IsDots(name) && DirectoryToLearn(directory, asked) is { } parent)
        {
            parent.DentriesToFill(asked).Set(name, handle);
            parent.Grant(by, ToSearch);
        }
    }

    /// <summary>A directory of which something was asked for, if nothing has changed it since.</summary>
    private CachedInode? DirectoryToLearn(FileHandle directory, in CacheStamp asked) => _validity.IsLeased(directory, asked)
        && FileOf(directory) is { MutationsInFlight: 0 } file && LastChangeOf(directory) <= asked.Mutation ? file : null;

    /// <summary>As the replicas would answer now; or, of what is open or was changed here, a moment ago.</summary>
    public bool TryGetAttributes(in Credentials by, FileHandle handle, out FileAttributes attributes)
    {
        attributes = default;
        bool isKnown = _users.Contains(by.Uid) && _files.TryGetValue(handle.Packed, out CachedInode? file)
            && (file.IsInUse || file.WasMutatedLocally
                ? file.TryGetValid(out attributes) : file.TryGetLeased(out attributes));
        Hits += isKnown ? 1 : 0;
        return isKnown;
    }

    /// <summary>It is sure that a directory was not removed.</summary>
    public bool IsThere(in Credentials by, FileHandle directory) =>
        _users.Contains(by.Uid) && TryGetAttributes(directory, out FileAttributes attributes) && attributes.Nlink > 0;

    public ValueTask<Outcome<FileAttributes>> AskForAttributesAsync(in Credentials by, FileHandle file, CallToken? call) =>
        AskForAttributesAsync(by, file, call, isAgain: false);

    /// <param name="isAgain">An answer came that was older than a change of ours.</param>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<Outcome<FileAttributes>> AskForAttributesAsync(Credentials by, FileHandle file, CallToken? call,
        bool isAgain)
    {
        long changes = _changes;
        if (!KnowsAllOf(file))
        {
            await _delegation!.Queue.FlushAsync();
            if (_users.Contains(by.Uid) && TryGetAttributes(file, out FileAttributes known))
            {
                return known;
            }
        }
        CacheStamp asked = _validity.Stamp(changes);
        OpBuffer buffer = Rent();
        WireWriter writer = buffer.Begin(FileOp.GetAttr, by, file);
        InvokeResult result =
            await _replicas.InvokeAsync(buffer.Written(writer).Operation, readOnly: true, buffer.Body, call);
        WireReader body = buffer.Result(result);
        FileAttributes attributes = body.Attributes();
        bool isWhole = body.Ok;
        Return(buffer);
        if (result.Status != Errno.Ok || !isWhole)
        {
            return result.Status != Errno.Ok ? result.Status : Errno.EIO;
        }
        _users.Add(by.Uid);
        return await NewestAsync(by, attributes, result.IsLeased ? asked : asked.WithoutLease, call, isAgain);
    }

    /// <summary>
    /// What the replicas have just said of a file. If a change of ours was under way meanwhile, they may not have known
    /// of it.
    /// </summary>
    private ValueTask<Outcome<FileAttributes>> NewestAsync(in Credentials by, in FileAttributes answer, in CacheStamp asked,
        CallToken? call, bool isAgain = false)
    {
        Learn(answer, asked);
        return LastChangeOf(answer.Handle) <= asked.Mutation ? new(Newest(answer))
            : _files.TryGetValue(answer.Handle.Packed, out CachedInode? file)
                && file.TryGetValid(out FileAttributes known) ? new(known)
            : isAgain ? new(Newest(answer))
            : AskForAttributesAsync(by, answer.Handle, call, isAgain: true);
    }

    /// <summary>The newest of what a result says of a file and what is known.</summary>
    public FileAttributes Newest(in FileAttributes result) =>
        _files.GetValueOrDefault(result.Handle.Packed)?.Newest(result) ?? result;

    /// <returns>The file, if nothing of ours has changed it since it was asked for.</returns>
    private CachedInode? Learn(in FileAttributes attributes, in CacheStamp asked)
    {
        // What does not count for long is of use for files that are open here, and directories that are changed.
        CachedInode? file = asked.Lease == CacheStamp.NoLease
            ? _files.GetValueOrDefault(attributes.Handle.Packed) : FileOf(attributes.Handle);
        if (file is not { MutationsInFlight: 0 } || LastChangeOf(attributes.Handle) > asked.Mutation)
        {
            return null;
        }
        if (file.Store(attributes, asked) && file.Data is { } content)
        {
            if (content.CtimeNanos != attributes.CtimeNanos)
            {
                _contents.Invalidate(file);
            }
            else if (content.IsExact)
            {
                content.Stamp = content.Stamp.Max(asked);
            }
        }
        return file;
    }

    /// <summary>The target of a symbolic link never changes, as long as there is the link.</summary>
    public async ValueTask<Outcome<int>> ReadLinkAsync(Credentials by, FileHandle link, Memory<byte> target, CallToken? call)
    {
        if (_users.Contains(by.Uid) && _files.TryGetValue(link.Packed, out CachedInode? known)
            && known.Target is { } kept && known.TryGetLeased(out _))
        {
            Hits++;
            kept.CopyTo(target);
            return kept.Length;
        }
        if (!KnowsAllOf(link))
        {
            await _delegation!.Queue.FlushAsync();
        }
        OpBuffer buffer = Rent();
        WireWriter writer = buffer.Begin(FileOp.Readlink, by, link);
        InvokeResult result =
            await _replicas.InvokeAsync(buffer.Written(writer).Operation, readOnly: true, target, call);
        Return(buffer);
        if (result is { Status: Errno.Ok, IsLeased: true })
        {
            _users.Add(by.Uid);
            FileOf(link).Target = target[..result.BodyBytes].ToArray();
        }
        return new Outcome<int>(result.Status, result.BodyBytes);
    }

    /// <summary>The file is opened: its attributes as they are now, and its content for what reads it next.</summary>
    /// <param name="withContent">It will probably be read, and nothing of it is in the kernel.</param>
    public ValueTask<Outcome<FileAttributes>> OpenAsync(in Credentials by, FileHandle file, bool withContent, CallToken? call)
    {
        ValueTask<Outcome<FileAttributes>> opened = TryOpen(by, file, withContent, out FileAttributes attributes)
            ? new(attributes)
            : withContent ? AskToOpenAsync(by, file, call) : AskForAttributesAsync(by, file, call);
        if (withContent)
        {
            LookAhead(by, file);
        }
        return opened;
    }

    private bool TryOpen(in Credentials by, FileHandle handle, bool withContent, out FileAttributes attributes)
    {
        attributes = default;
        if (!_users.Contains(by.Uid) || !_files.TryGetValue(handle.Packed, out CachedInode? file)
            || !file.TryGetLeased(out attributes)
            || (withContent && IsRegular(attributes) && attributes.SizeBytes is > 0 and <= DataCache.MaxFileBytes
                && !HasContent(by, file)))
        {
            return false;
        }
        if (withContent && IsRegular(attributes) && attributes.SizeBytes == 0 && file.Data is null)
        {
            Keep(file, attributes, file.Stamp, []);
        }
        Hits++;
        return true;
    }

    private bool HasContent(in Credentials by, CachedInode file) =>
        TryGetContent(file, mayBeOld: false, out _) && MayRead(by, file);

    /// <summary>The owner may read what is open; others if the mode says so, or the replicas have let them.</summary>
    private bool MayRead(in Credentials by, CachedInode file) => file.IsGranted(by, ToRead) || (IsTakenForItself(by.Uid)
        && (by.Uid == file.Last.Uid || by.IsGranted(file.Last, ToRead)));

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<Outcome<FileAttributes>> AskToOpenAsync(Credentials by, FileHandle file, CallToken? call)
    {
        if (_coming.TryGetValue(file.Packed, out Latch? arrival))
        {
            await arrival.WaitAsync();
            if (TryOpen(by, file, withContent: true, out FileAttributes come))
            {
                return come;
            }
        }
        return await FetchContentAsync(by, file, call);
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<Outcome<FileAttributes>> FetchContentAsync(Credentials by, FileHandle file, CallToken? call)
    {
        long changes = _changes;
        if (!KnowsAllOf(file))
        {
            await _delegation!.Queue.FlushAsync();
            if (TryOpen(by, file, withContent: true, out FileAttributes known))
            {
                return known;
            }
        }
        CacheStamp asked = _validity.Stamp(changes);
        OpBuffer buffer = Rent();
        WireWriter writer = buffer.Begin(FileOp.Open, by, file);
        writer.U32(DataCache.MaxFileBytes);
        byte[] body = ArrayPool<byte>.Shared.Rent(s_openedBytes);
        InvokeResult result = await _replicas.InvokeAsync(buffer.Written(writer).Operation, readOnly: true, body, call);
        Return(buffer);
        asked = result.IsLeased ? asked : asked.WithoutLease;
        bool isWhole = LearnOpened(by, body.AsSpan(0, result.BodyBytes), asked, out FileAttributes attributes);
        ArrayPool<byte>.Shared.Return(body);
        return result.Status != Errno.Ok ? result.Status
            : isWhole ? await NewestAsync(by, attributes, asked, call) : Errno.EIO;
    }

    /// <returns>Whether the answer makes sense.</returns>
    private bool LearnOpened(in Credentials by, ReadOnlySpan<byte> body, in CacheStamp asked, out FileAttributes attributes)
    {
        WireReader reader = new(body);
        attributes = reader.Attributes();
        if (!reader.Ok || (reader.Remaining > 0 && (ulong)reader.Remaining != attributes.SizeBytes))
        {
            return false;
        }
        _users.Add(by.Uid);
        if (IsRegular(attributes) && (ulong)reader.Remaining == attributes.SizeBytes
            && Learn(attributes, asked) is { } file && file.Last.CtimeNanos == attributes.CtimeNanos)
        {
            if (file.Data is null or { IsExact: false })
            {
                Keep(file, attributes, asked, reader.ToEnd());
            }
            if (!MayRead(by, file))
            {
                file.Grant(by, ToRead);
            }
        }
        return true;
    }

    private void Keep(CachedInode file, in FileAttributes attributes, in CacheStamp asked, ReadOnlySpan<byte> data)
    {
        if (!file.HasPendingWrites && (!_validity.IsStrict || asked.Lease != CacheStamp.NoLease))
        {
            CachedData content = _contents.Store(file, attributes.CtimeNanos, asked, data);
            content.IsNew = data.Length == 0;
        }
    }

    /// <summary>Reads what is known of a file's content.</summary>
    /// <param name="mayBeOld">As it was a moment ago will do.</param>
    public bool TryRead(in Credentials by, CachedInode file, ulong offset, Span<byte> destination, bool mayBeOld, out int count)
    {
        count = 0;
        if (!TryGetContent(file, mayBeOld, out CachedData? content) || !MayRead(by, file))
        {
            return false;
        }
        _contents.Touch(content);
        count = content.Read(offset, destination);
        Hits++;
        return true;
    }

    /// <summary>How long a file is, with all that was written to it here.</summary>
    public bool TryGetLength(CachedInode file, out int length)
    {
        bool isKnown = TryGetContent(file, mayBeOld: true, out CachedData? content);
        length = content?.Length ?? 0;
        return isKnown;
    }

    private bool TryGetContent(CachedInode file, bool mayBeOld, [NotNullWhen(true)] out CachedData? content)
    {
        content = file.Data;
        return content is { HasAppended: false } && file.ReshapesInFlight == 0 && (_validity.IsLeased(file.Handle, content.Stamp)
            || (mayBeOld && file.IsWithinTtl(content.Stamp)));
    }

    /// <summary>Has the replicas read a part of a file, of up to <see cref="FileLimits.MaxTransferBytes"/>.</summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<Outcome<int>> AskForDataAsync(Credentials by, FileHandle file, ulong offset,
        Memory<byte> destination, CallToken? call)
    {
        OpBuffer buffer = Rent();
        WireWriter writer = buffer.Begin(FileOp.Read, by, file);
        writer.U64(offset);
        writer.U32((uint)destination.Length);
        InvokeResult result = await AskAsync(buffer.Written(writer), destination, call);
        return new Outcome<int>(result.Status, result.BodyBytes);
    }

    /// <summary>
    /// Asks for what is not kept here, when the replicas know of all changes that the answer depends on. Gives the
    /// buffer back.
    /// </summary>
    /// <param name="body">Where the result goes that is too long for the buffer.</param>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<InvokeResult> AskAsync(OpBuffer question, Memory<byte> body, CallToken? call)
    {
        if (!(IsAboutOneFile(question.Op) ? KnowsAllOf(question.File) : IsDrained))
        {
            await _delegation!.Queue.FlushAsync();
        }
        InvokeResult result = await _replicas.InvokeAsync(question.Operation, readOnly: true, body, call);
        Return(question);
        return result;
    }

    private static bool IsAboutOneFile(FileOp op) => op is FileOp.Read or FileOp.Access or FileOp.GetLocks
        or FileOp.GetExtended or FileOp.ListExtended or FileOp.Seek;
}
