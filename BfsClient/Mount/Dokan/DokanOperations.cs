using System.ComponentModel;
using System.Security.AccessControl;
using BfsClient.Mount.Async;
using BfsClient.Mount.Statistics;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.Windows;
using BfsCore.Hosting;
using DokanNet;
using LTRData.Extensions.Native.Memory;
using NtStatus = BfsClient.Mount.Windows.NtStatus;
using Status = DokanNet.NtStatus;
using WinAttributes = System.IO.FileAttributes;

namespace BfsClient.Mount.Dokan;

/// <summary>What Windows shows of the drive as a volume.</summary>
/// <param name="Serial">Stable across mounts of a drive: programs identify files by it.</param>
internal sealed record Volume(string Label, uint Serial);

/// <summary>
/// Forwards Dokan's callbacks from its threads to <see cref="WindowsFileSystem"/> on the loop's thread. A callback
/// blocks until the replicas answer, and keeps extending Dokan's timeout.
/// </summary>
/// <param name="mayUse">Whether the process that opens something may use the drive.</param>
[SupportedOSPlatform("windows")]
internal sealed class DokanOperations(EventLoop loop, WindowsFileSystem files, Volume volume, SecurityText security,
    Func<DokanFileInfo, bool> mayUse) : IDokanOperations2
{
    /// <summary>The longest timeout that the driver accepts, for a new request and for each extension.</summary>
    public const int TimeoutMillis = 300_000;

    /// <summary>ERROR_IO_DEVICE</summary>
    private const int DeviceError = 1117;

    /// <summary>Some programs, including Windows' own, work only on a file system of this name.</summary>
    private const string FileSystemName = "NTFS";

    private volatile bool _isAbandoned;

    /// <summary>
    /// How long a call waits before it extends its timeout. After the machine has slept, a call may be overdue. The
    /// driver checks every 5 s, and fails an overdue call at the second check.
    /// </summary>
    public TimeSpan Patience { get; init; } = TimeSpan.FromSeconds(2);

    /// <summary>The drive is mounted; called on a thread of Dokan's.</summary>
    public Action<string>? WhenMounted { get; init; }

    /// <summary>The drive was unmounted, by any process; called on a thread of Dokan's.</summary>
    public Action? WhenUnmounted { get; init; }

    /// <summary>Takes internal errors of calls, on the loop's thread.</summary>
    public FailureLog? Failures { get; init; }

    public DokanCalls Calls { get; init; } = new();

    /// <summary>Listings are read completely before they are returned.</summary>
    public int DirectoryListingTimeoutResetIntervalMs => 0;

    /// <summary>
    /// The loop has stopped: waiting calls fail, since Dokan's library cannot shut down while one blocks.
    /// </summary>
    public void Abandon() => _isAbandoned = true;

    public Status CreateFile(ReadOnlyNativeMemory<char> fileNamePtr, DokanNet.FileAccess access, FileShare share,
        FileMode mode, FileOptions options, WinAttributes attributes, ref DokanFileInfo info)
    {
        var rights = (AccessRights)(uint)access;
        if (IsRetryOnParent(rights) || !mayUse(info))
        {
            return Status.AccessDenied;
        }
        string path = fileNamePtr.ToString();
        CreateOptions how = (RawArguments.Options & CreateOptions.NonDirectory)
            | (info.IsDirectory ? CreateOptions.Directory : 0)
            | (options.HasFlag(FileOptions.WriteThrough) ? CreateOptions.WriteThrough : 0)
            | (options.HasFlag(FileOptions.DeleteOnClose) ? CreateOptions.DeleteOnClose : 0);
        Opening opening = Ask(mode == FileMode.Open ? CallKind.Open : CallKind.Create, info,
            () => files.OpenAsync(path, rights, mode, attributes, how, share), static opened => (opened.Status, 0));
        if (opening.File is null)
        {
            return StatusOf(opening.Status);
        }
        info.Context = opening.File;
        info.IsDirectory = opening.File.IsDirectory;
        // Dokan expects this status when these modes open an existing file.
        return opening.Existed && mode is FileMode.Create or FileMode.OpenOrCreate
            ? Status.ObjectNameCollision
            : Status.Success;
    }

    public void Cleanup(ReadOnlyNativeMemory<char> fileNamePtr, ref DokanFileInfo info)
    {
        if (info.Context is OpenedFile file)
        {
            bool delete = info.DeletePending;
            Ask(delete ? CallKind.Remove : CallKind.Close, info, async () =>
            {
                await files.CleanupAsync(file, delete);
                return NtStatus.Success;
            }, static status => (status, 0));
        }
    }

    public void CloseFile(ReadOnlyNativeMemory<char> fileNamePtr, ref DokanFileInfo info)
    {
        if (info.Context is OpenedFile file)
        {
            loop.Post(() => files.Close(file));
        }
        info.Context = null;
    }

    public Status ReadFile(ReadOnlyNativeMemory<char> fileNamePtr, NativeMemory<byte> buffer, out int bytesRead,
        long offset, ref DokanFileInfo info)
    {
        bool isPaging = info.PagingIo;
        Answer<int> read = Ask(CallKind.Read, info, file =>
            files.ReadAsync(file, offset, buffer.GetMemoryManager().Memory, isPaging));
        bytesRead = read.Value;
        return StatusOf(read.Status);
    }

    public Status WriteFile(ReadOnlyNativeMemory<char> fileNamePtr, ReadOnlyNativeMemory<byte> buffer,
        out int bytesWritten, long offset, ref DokanFileInfo info)
    {
        (bool toEnd, bool isPaging) = (info.WriteToEndOfFile, info.PagingIo);
        Answer<int> written = Ask(CallKind.Write, info, file =>
            files.WriteAsync(file, offset, buffer.GetMemoryManager().Memory, toEnd, isPaging));
        bytesWritten = written.Value;
        return StatusOf(written.Status);
    }

    public Status FlushFileBuffers(ReadOnlyNativeMemory<char> fileNamePtr, ref DokanFileInfo info) =>
        Ask(CallKind.Sync, info, files.FlushAsync);

    public Status GetFileInformation(ReadOnlyNativeMemory<char> fileNamePtr, out ByHandleFileInformation fileInfo,
        ref DokanFileInfo info)
    {
        Answer<FileDetails> answer = Ask(CallKind.GetAttr, info, files.DetailsAsync);
        FileDetails details = answer.Value;
        fileInfo = new ByHandleFileInformation
        {
            Attributes = details.Attributes,
            CreationTime = details.Created,
            LastAccessTime = details.Accessed,
            LastWriteTime = details.Written,
            Length = details.Length,
            NumberOfLinks = details.Links,
            FileIndex = (long)details.Index,
        };
        return StatusOf(answer.Status);
    }

    public Status FindFiles(ReadOnlyNativeMemory<char> fileNamePtr, out IEnumerable<FindFileInformation> found,
        ref DokanFileInfo info) => Find("*", out found, info);

    public Status FindFilesWithPattern(ReadOnlyNativeMemory<char> fileNamePtr,
        ReadOnlyNativeMemory<char> searchPatternPtr, out IEnumerable<FindFileInformation> found,
        ref DokanFileInfo info) =>
            Find(searchPatternPtr.ToString(), out found, info);

    public Status SetFileAttributes(ReadOnlyNativeMemory<char> fileNamePtr, WinAttributes attributes,
        ref DokanFileInfo info) =>
        Ask(CallKind.SetAttr, info, file => files.SetAttributesAsync(file, attributes));

    public Status SetFileTime(ReadOnlyNativeMemory<char> fileNamePtr, DateTime? creationTime, DateTime? lastAccessTime,
        DateTime? lastWriteTime, ref DokanFileInfo info)
    {
        bool? keepsWriteTime = RawArguments.KeepsWriteTime;
        return Ask(CallKind.SetAttr, info, file =>
            files.SetTimesAsync(file, lastAccessTime, lastWriteTime, keepsWriteTime));
    }

    public Status DeleteFile(ReadOnlyNativeMemory<char> fileNamePtr, ref DokanFileInfo info) =>
        MarkForDeletion(info);

    public Status DeleteDirectory(ReadOnlyNativeMemory<char> fileNamePtr, ref DokanFileInfo info) =>
        MarkForDeletion(info);

    public Status MoveFile(ReadOnlyNativeMemory<char> oldNamePtr, ReadOnlyNativeMemory<char> newNamePtr, bool replace,
        ref DokanFileInfo info)
    {
        string path = newNamePtr.ToString();
        return Ask(CallKind.Rename, info, file => files.MoveAsync(file, path, replace));
    }

    public Status SetEndOfFile(ReadOnlyNativeMemory<char> fileNamePtr, long length, ref DokanFileInfo info) =>
        Ask(CallKind.SetAttr, info, file => files.SetLengthAsync(file, length));

    public Status SetAllocationSize(ReadOnlyNativeMemory<char> fileNamePtr, long length, ref DokanFileInfo info) =>
        Ask(CallKind.SetAttr, info, file => files.SetAllocationAsync(file, length));

    public Status LockFile(ReadOnlyNativeMemory<char> fileNamePtr, long offset, long length, ref DokanFileInfo info)
    {
        LockOptions options = RawArguments.LockOptions;
        return Ask(CallKind.Lock, info, file => files.LockAsync(file, (ulong)offset, (ulong)length, options));
    }

    public Status UnlockFile(ReadOnlyNativeMemory<char> fileNamePtr, long offset, long length,
        ref DokanFileInfo info) =>
        Ask(CallKind.Lock, info, file => files.UnlockAsync(file, (ulong)offset, (ulong)length));

    public Status GetDiskFreeSpace(out long freeBytesAvailable, out long totalNumberOfBytes,
        out long totalNumberOfFreeBytes, ref DokanFileInfo info)
    {
        Answer<(long, long, long)> space =
            Ask(CallKind.Statfs, info, files.SpaceAsync, static answer => (answer.Status, 0));
        (freeBytesAvailable, totalNumberOfBytes, totalNumberOfFreeBytes) = space.Value;
        return StatusOf(space.Status);
    }

    public Status GetVolumeInformation(NativeMemory<char> volumeLabel, out FileSystemFeatures features,
        NativeMemory<char> fileSystemName, out uint maximumComponentLength, ref uint volumeSerialNumber,
        ref DokanFileInfo info)
    {
        volumeLabel.SetString(volume.Label);
        fileSystemName.SetString(FileSystemName);
        features = FileSystemFeatures.CasePreservedNames | FileSystemFeatures.UnicodeOnDisk;
        maximumComponentLength = BfsDrive.Protocol.FileLimits.MaxNameBytes;
        volumeSerialNumber = volume.Serial;
        return Status.Success;
    }

    public Status GetFileSecurity(ReadOnlyNativeMemory<char> fileNamePtr, out FileSystemSecurity? descriptor,
        AccessControlSections sections, ref DokanFileInfo info)
    {
        Answer<string> text = Ask(CallKind.GetAttr, info, file => files.SecurityAsync(file, security));
        descriptor = null;
        if (text.Status == NtStatus.Success)
        {
            descriptor = info.IsDirectory ? new DirectorySecurity() : new FileSecurity();
            descriptor.SetSecurityDescriptorBinaryForm(Descriptors.Select(text.Value, sections));
        }
        return StatusOf(text.Status);
    }

    public Status SetFileSecurity(ReadOnlyNativeMemory<char> fileNamePtr, FileSystemSecurity descriptor,
        AccessControlSections sections, ref DokanFileInfo info)
    {
        if (sections.HasFlag(AccessControlSections.Access))
        {
            string list = descriptor.GetSecurityDescriptorSddlForm(AccessControlSections.Access);
            return Ask(CallKind.SetAttr, info, file => files.SetSecurityAsync(file, list, security));
        }
        // Owner and group cannot be changed; labels, attributes and audit rules are accepted and ignored.
        Answer<string> text = Ask(CallKind.GetAttr, info, file => files.SecurityAsync(file, security));
        return text.Status != NtStatus.Success || Descriptors.HaveSameOwners(text.Value, descriptor, sections)
            ? StatusOf(text.Status) : Status.AccessDenied;
    }

    public Status Mounted(ReadOnlyNativeMemory<char> mountPoint, ref DokanFileInfo info)
    {
        WhenMounted?.Invoke(mountPoint.ToString());
        return Status.Success;
    }

    public Status Unmounted(ref DokanFileInfo info)
    {
        WhenUnmounted?.Invoke();
        return Status.Success;
    }

    /// <summary>
    /// This status tells Windows that there are no streams; with any other, DokanNet crashes its caller.
    /// </summary>
    public Status FindStreams(ReadOnlyNativeMemory<char> fileNamePtr, out IEnumerable<FindFileInformation> streams,
        ref DokanFileInfo info)
    {
        streams = [];
        return Status.NotImplemented;
    }

    /// <summary>
    /// Detects a retry by Dokan's library, which must be refused. When an open with the right to delete is refused, the
    /// library asks for these rights on the parent. If that succeeded, the program would get a handle without a
    /// context. Our first answer has already considered the parent. Programs never ask for only these rights, as
    /// CreateFile always adds others.
    /// </summary>
    private static bool IsRetryOnParent(AccessRights rights) =>
        (rights & ~AccessRights.ReadData) == AccessRights.DeleteChild;

    private Status Find(string pattern, out IEnumerable<FindFileInformation> found, in DokanFileInfo info)
    {
        Answer<List<FoundFile>> answer = Ask(CallKind.ReadDir, info, file => files.FindAsync(file, pattern));
        found = answer.Value?.Select(f => new FindFileInformation
        {
            FileName = f.Name.AsMemory(),
            Attributes = f.Details.Attributes,
            CreationTime = f.Details.Created,
            LastAccessTime = f.Details.Accessed,
            LastWriteTime = f.Details.Written,
            Length = f.Details.Length,
        }) ?? [];
        return StatusOf(answer.Status);
    }

    /// <summary>Also called to clear the mark, which always succeeds.</summary>
    private Status MarkForDeletion(in DokanFileInfo info) =>
        info.DeletePending ? Ask(CallKind.Access, info, files.MayDeleteAsync) : Status.Success;

    private static Status StatusOf(NtStatus status) => (Status)(uint)status;

    private Status Ask(CallKind kind, in DokanFileInfo info, Func<OpenedFile, ValueTask<NtStatus>> call) =>
        info.Context is OpenedFile file
            ? StatusOf(Ask(kind, info, () => call(file), static status => (status, 0))) : Status.InvalidHandle;

    private Answer<T> Ask<T>(CallKind kind, in DokanFileInfo info, Func<OpenedFile, ValueTask<Answer<T>>> call) =>
        info.Context is OpenedFile file
            ? Ask(kind, info, () => call(file), static answer => (answer.Status, answer.Value is int bytes ? bytes : 0))
            : NtStatus.InvalidHandle;

    /// <param name="outcome">Of a result, for the statistics.</param>
    private T Ask<T>(CallKind kind, in DokanFileInfo info, Func<ValueTask<T>> call,
        Func<T, (NtStatus Status, int Bytes)> outcome)
    {
        var pending = new PendingCall(kind, CallCounters.NowMicros, (uint)info.ProcessId, File: default);
        var answer = new TaskCompletionSource<T>();
        loop.Post(Start);
        while (!answer.Task.Wait(Patience))
        {
            if (_isAbandoned)
            {
                throw new Win32Exception(DeviceError);
            }
            info.TryResetTimeout(TimeoutMillis);
        }
        return answer.Task.Result;

        async void Start()
        {
            long number = 0;
            try
            {
                ValueTask<T> started = call();
                number = started.IsCompleted ? 0 : Calls.NoteWaiting(pending);
                T result = await started;
                (NtStatus status, int bytes) = outcome(result);
                Calls.End(pending, number, status, bytes);
                answer.SetResult(result);
            }
#pragma warning disable CA1031 // A bug fails its own call only; DokanNet makes a status of the exception.
            catch (Exception e)
#pragma warning restore CA1031
            {
                Calls.End(pending, number, NtStatus.IoDeviceError, bytes: 0);
                answer.SetException(new Win32Exception(DeviceError));
                // An exception here would end the process before the relay logs the cause.
                loop.Post(() =>
                {
                    if (e is UntrustedStateException)
                    {
                        throw e;
                    }
                    Failures?.Note("a call of Windows fails with an I/O error", e);
                });
            }
        }
    }
}
