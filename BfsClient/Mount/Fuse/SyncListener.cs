using System.Runtime.InteropServices;
using BfsClient.Mount.Async;
using BfsClient.Mount.Vfs;
using BfsCore.Hosting;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Fuse;

/// <summary>
/// Makes sync(2) wait for durability on kernels that send the drive no SYNCFS. Since Linux 6.18 every file system of
/// type fuseblk gets SYNCFS, so a <see cref="HiddenFileSystem"/> listens for it. Every sync and every suspend of this
/// machine waits for that file system, so it exists only while a mutation may not be durable.
/// </summary>
[System.Runtime.Versioning.SupportedOSPlatform("linux")]
internal sealed class SyncListener : IDisposable
{
    /// <summary>
    /// After this the kernel gives up on a request, within 15 s more. That is needed because a relay that is frozen for
    /// a suspend never answers.
    /// </summary>
    private const ushort TimeoutSeconds = 60;

    /// <summary>After this long without a mutation the drive is synced.</summary>
    private static readonly TimeSpan s_quietTime = TimeSpan.FromSeconds(2);

    private readonly EventLoop _loop;
    private readonly FileOperations _files;
    private readonly Action<string> _warn;
    private readonly LoopDevice _blockDevice;
    private readonly BackgroundWork _work = new();
    private HiddenFileSystem? _hidden;
    private long _changes;
    private bool _isUnsynced;
    private string _failure = "";

    /// <exception cref="IOException">The system has no loop device for this process.</exception>
    public SyncListener(EventLoop loop, FileOperations files, Action<string> warn)
    {
        (_loop, _files, _warn) = (loop, files, warn);
        _blockDevice = LoopDevice.Make("bfs-sync");
        EventPump.Drain(files.Events.Updates, _ => OnChanged());
    }

    public static bool IsPossible => Native.EffectiveUser() == 0 && Environment.OSVersion.Version >= new Version(6, 18);

    public static string Unavailable(IOException why) =>
        $"sync without a file does not wait for this drive: {why.Message}";

    public void Dispose()
    {
        _files.Events.Updates.Close();
        _isUnsynced = false;
        StopListening();
        _blockDevice.Dispose();
    }

    private void OnChanged()
    {
        _changes++;
        if (!_isUnsynced)
        {
            _isUnsynced = true;
            Listen();
            SyncWhenQuiet();
        }
    }

    private void Listen()
    {
        try
        {
            HiddenFileSystem hidden = _hidden = new HiddenFileSystem(_blockDevice.Path);
            _loop.AddReader(hidden.Device.Descriptor, () => OnReadable(hidden));
        }
        catch (IOException e)
        {
            if (_failure != e.Message)
            {
                _warn(Unavailable(e));
            }
            _failure = e.Message;
        }
    }

    private void StopListening()
    {
        if (_hidden is { } hidden)
        {
            _hidden = null;
            _loop.RemoveReader(hidden.Device.Descriptor);
            hidden.Dispose();
        }
    }

    private void SyncWhenQuiet()
    {
        long seen = _changes;
        _loop.AddTimer(s_quietTime, () =>
        {
            if (_isUnsynced)
            {
                _work.Start(EndIfQuietAsync(seen));
            }
        });
    }

    private async ValueTask EndIfQuietAsync(long seen)
    {
        bool isSynced = _changes == seen && await _files.WriteBackAsync() == Errno.Ok;
        _loop.Defer(() =>
        {
            if (isSynced && _changes == seen)
            {
                _isUnsynced = false;
                StopListening();
            }
            else
            {
                SyncWhenQuiet();
            }
        });
    }

    private void OnReadable(HiddenFileSystem hidden)
    {
        FuseReadResult result = hidden.Device.TryRead(out ReadOnlySpan<byte> message);
        if (result == FuseReadResult.Message)
        {
            Receive(hidden, new FuseReader(message).Take<FuseInHeader>());
        }
        else if (result != FuseReadResult.Empty)
        {
            _loop.Defer(() => Restart(hidden));
        }
    }

    private void Restart(HiddenFileSystem ended)
    {
        if (_hidden == ended)
        {
            _warn($"sync has returned after {TimeoutSeconds} s, though the last changes may not be durable");
            StopListening();
            Listen();
        }
    }

    private void Receive(HiddenFileSystem hidden, in FuseInHeader request)
    {
        // It is mounted nowhere, so no other request comes.
        if (request.Opcode == FuseOpcode.SyncFs)
        {
            _work.Start(SyncAsync(hidden, request.Unique));
        }
        else if (request.Opcode == FuseOpcode.Init)
        {
            Reply(hidden, request.Unique, new FuseInitOut
            {
                Major = FuseConstants.Major,
                Minor = FuseConstants.Minor,
                Flags = (uint)FuseInitFlags.InitExt,
                Flags2 = (uint)((ulong)FuseInitFlags.RequestTimeout >> 32),
                RequestTimeoutSeconds = TimeoutSeconds,
            });
        }
    }

    private async ValueTask SyncAsync(HiddenFileSystem hidden, ulong unique)
    {
        // sync(2) has no errors.
        _ = await _files.WriteBackAsync();
        if (_hidden == hidden)
        {
            Reply(hidden, unique, init: null);
        }
    }

    private static void Reply(HiddenFileSystem hidden, ulong unique, FuseInitOut? init)
    {
        int length = init is null ? Unsafe.SizeOf<FuseOutHeader>() : Unsafe.SizeOf<Message>();
        Message message = new(new FuseOutHeader { Length = (uint)length, Unique = unique }, init ?? default);
        hidden.Device.Send(MemoryMarshal.AsBytes(new ReadOnlySpan<Message>(in message))[..length]);
    }

    [StructLayout(LayoutKind.Sequential)]
    private readonly record struct Message(FuseOutHeader Header, FuseInitOut Init);
}
