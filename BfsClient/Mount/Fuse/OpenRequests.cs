using System.Runtime.InteropServices;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Fuse;

internal sealed class OpenRequests(FileOperations files, FuseSessionOptions options, RequestTable requests,
    PathResolver paths, AttributeEncoder encoder, KernelView kernel, KernelPages pages, OtherWriters writers,
    PageWatch watch, HandleTable handles, CopyUpDetector copyUps)
{
    /// <summary>
    /// Before Linux 6.6 a file that bypasses the pages cannot be mapped shared, and its writes leave stale pages.
    /// </summary>
    public bool MayBypassPages { get; set; } = true;

    public ValueTask Open(FuseRequest request, ref FuseReader reader)
    {
        FuseOpenIn open = reader.Take<FuseOpenIn>();
        if (!reader.Ok)
        {
            return default;
        }
        OpenMode mode = OpenFlagBits.ModeWithContentOf(open.Flags);
        if ((mode & OpenMode.Truncate) == 0 && kernel.MayHavePages(request.Node.Packed))
        {
            mode &= ~OpenMode.WithContent;
        }
        return ReplyOpenAsync(request, OpenAsync(request, mode, OpenFlagBits.AccessOf(open.Flags)));
    }

    public ValueTask OpenDir(FuseRequest request, ref FuseReader reader)
    {
        reader.Take<FuseOpenIn>();
        return !reader.Ok ? default : ReplyOpenDirAsync(request, OpenDirAsync(request));
    }

    public ValueTask Create(FuseRequest request, ref FuseReader reader)
    {
        FuseCreateIn create = reader.Take<FuseCreateIn>();
        ReadOnlySpan<byte> name = reader.FileName();
        return !reader.Ok ? default
            : ReplyCreateAsync(request,
                CreateAsync(request, name.ToArray(), ModeOf(create), OpenFlagBits.ModeWithContentOf(create.Flags)));
    }

    /// <summary>No other mount can change the file, so its data may be cached however it was opened.</summary>
    public ValueTask TmpFile(FuseRequest request, ref FuseReader reader)
    {
        FuseCreateIn create = reader.Take<FuseCreateIn>();
        return !reader.Ok ? default
            : ReplyCreateAsync(request, files.CreateTmpFileAsync(request.Caller, request.Node, ModeOf(create),
                OpenFlagBits.ModeOf(create.Flags) | OpenMode.WithContent));
    }

    public ValueTask Release(FuseRequest request, ref FuseReader reader)
    {
        FuseReleaseIn release = reader.Take<FuseReleaseIn>();
        if (!reader.Ok)
        {
            return default;
        }
        if (handles.Remove(release.FileHandle) is { } file)
        {
            if (file.IsOnlyOpen)
            {
                copyUps.NoteClosed(file.Handle);
            }
            files.Release(file);
        }
        return requests.Done(request);
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<Outcome<OpenFile>> OpenAsync(FuseRequest request, OpenMode mode, uint wanted)
    {
        Errno refusal = await paths.CheckAsync(request);
        if (refusal == Errno.Ok && NeedsAccessCheck(request, wanted))
        {
            refusal = await files.AccessAsync(request.Caller, request.Node, wanted);
        }
        return refusal != Errno.Ok ? refusal : await files.OpenAsync(request.Caller, request.Node, mode);
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<Outcome<OpenFile>> OpenDirAsync(FuseRequest request)
    {
        Errno path = await paths.CheckAsync(request);
        if (path != Errno.Ok)
        {
            return path;
        }
        Errno refusal = NeedsAccessCheck(request, AccessMask.Read)
            ? await files.AccessAsync(request.Caller, request.Node, AccessMask.Read) : Errno.Ok;
        Outcome<OpenFile> opened =
            refusal != Errno.Ok ? refusal : await files.OpenDirectoryAsync(request.Caller, request.Node);
        // The directory was removed after this call found it, so it opens as empty.
        return opened.Error == Errno.ESTALE && request.AcceptsRemoved
            ? files.OpenDirectory(request.Caller, request.Node) : opened;
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<Outcome<OpenFile>> CreateAsync(FuseRequest request, byte[] name, uint mode, OpenMode open)
    {
        Errno path = await paths.CheckAsync(request);
        if (path != Errno.Ok)
        {
            return path;
        }
        long stamp = files.Cache.LeaseStampOf(request.Node);
        Outcome<OpenFile> created = await files.CreateAsync(request.Caller, request.Node, name, mode, open);
        if (!created.Failed)
        {
            paths.NoteDentry(request.Node, name, created.Value.Handle, stamp);
        }
        return created;
    }

    /// <summary>
    /// The replicas check only the operations on an open file, which is too late. So access is checked at the open,
    /// unless the mode that the kernel has cached grants it.
    /// </summary>
    private bool NeedsAccessCheck(FuseRequest request, uint wanted)
    {
        Caller caller = request.Caller;
        return caller.Uid != 0 && kernel.Rights.LastOf(request.Node.Packed) is { } file && file.Uid != caller.Uid
            && (file.HasAcl
                || !ModeBits.Grant(file.Mode, file.Uid, caller.Uid, files.IsInGroup(caller, file.Gid), wanted));
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    private async ValueTask ReplyOpenAsync(FuseRequest request, ValueTask<Outcome<OpenFile>> pending)
    {
        Outcome<OpenFile> outcome = await pending;
        if (!outcome.Failed)
        {
            await pages.ExtendAsync(outcome.Value);
        }
        if (EndIfFailedOrAbandoned(request, outcome))
        {
            return;
        }
        if (outcome.Value.WasRemoved && !paths.Retries.Reached(request.Caller.Pid, request.Node.Packed))
        {
            files.Release(outcome.Value);
            requests.ReplyError(request, Errno.ESTALE);
            return;
        }
        paths.Retries.End(request.Caller.Pid);
        requests.ReplyStruct(request, OpenOutOf(outcome.Value, isCreation: false));
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    private async ValueTask ReplyOpenDirAsync(FuseRequest request, ValueTask<Outcome<OpenFile>> pending)
    {
        Outcome<OpenFile> outcome = await pending;
        if (!EndIfFailedOrAbandoned(request, outcome))
        {
            paths.Retries.End(request.Caller.Pid);
            requests.ReplyStruct(request, new FuseOpenOut { FileHandle = handles.Add(outcome.Value) });
        }
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    private async ValueTask ReplyCreateAsync(FuseRequest request, ValueTask<Outcome<OpenFile>> pending)
    {
        Outcome<OpenFile> outcome = await pending;
        if (outcome is { Failed: false, Value.IsOnlyOpen: false })
        {
            await pages.ExtendAsync(outcome.Value);
        }
        if (EndIfFailedOrAbandoned(request, outcome))
        {
            return;
        }
        // Without extended attributes there is no overlay, and the kernel does not ask for capabilities.
        if (request.Opcode == FuseOpcode.TmpFile && options.ExtendedAttributes)
        {
            copyUps.NoteTmpFile(outcome.Value.Handle);
        }
        CreateReply reply = new()
        {
            Entry = encoder.EntryOf(outcome.Value.Attributes),
            Open = OpenOutOf(outcome.Value, isCreation: request.Opcode == FuseOpcode.Create),
        };
        paths.Retries.End(request.Caller.Pid);
        requests.ReplyStruct(request, reply);
    }

    private static uint ModeOf(in FuseCreateIn create) =>
        NameRequests.Masked(create.Mode & ModeBits.Permissions, create.Umask);

    private bool EndIfFailedOrAbandoned(FuseRequest request, Outcome<OpenFile> opened)
    {
        if (!opened.Failed && !request.Abandoned)
        {
            return false;
        }
        if (!opened.Failed)
        {
            // The kernel never releases a file whose open it has abandoned.
            files.Release(opened.Value);
        }
        requests.Reply(request, opened.Error, default);
        return true;
    }

    private FuseOpenOut OpenOutOf(OpenFile file, bool isCreation)
    {
        bool pagesHold = kernel.Opened(file.Attributes, out bool attributesHold);
        file.DropsPages = !pagesHold;
        kernel.SizeOffered(file.Handle.Packed, file.Truncates ? 0 : file.Attributes.SizeBytes);
        if (!attributesHold)
        {
            encoder.InvalidateAttributes(file.Handle);
        }
        // A new write-only file bypasses the page cache, where its first write would cost a request for its
        // capabilities.
        bool onlyFills = isCreation && (file.Mode & OpenMode.Write) != 0;
        // An appender must not fill pages at the kernel's end of the file: another mount may have appended too.
        file.BypassesPages =
            options.Strict || (MayBypassPages && (onlyFills || file.Appends || writers.AreActive(file)));
        watch.NoteOpened(file);
        uint flags = file.BypassesPages ? FuseConstants.OpenDirectIo : 0;
        if (pagesHold && !options.Strict)
        {
            flags |= FuseConstants.OpenKeepCache;
        }
        // No FOPEN_NOFLUSH, even for readers: a close ends the program's locks.
        return new FuseOpenOut { FileHandle = handles.Add(file), OpenFlags = flags };
    }

    [StructLayout(LayoutKind.Sequential)]
    private struct CreateReply
    {
        public FuseEntryOut Entry;
        public FuseOpenOut Open;
    }
}
