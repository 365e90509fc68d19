using BfsCore.FileProtocol;

namespace BfsClient.FileSystem;

// Files that are open here stay when another mount removes them. The replicas keep what was removed for half a minute,
// and for longer if they are told that it is open; they do so only while somebody else may have files open.
public sealed partial class RemoteFileSystem
{
    private static readonly TimeSpan s_sayAgainTime = TimeSpan.FromSeconds(10);

    /// <summary>For so long after they were told last, replicas count on files that are open here.</summary>
    private const long KnownMicros = 20_000_000;

    private readonly Action<TimeSpan, Action> _after;

    // The first operation of a mount says it too.
    private long _saidMicros;
    private bool _willSayAgain;
    private int _saying;
    private readonly List<Signal> _waitingToBeCountedOn = [];

    /// <summary>
    /// Whether this mount has the drive to itself, so that nobody else removes anything; replicas know when that ends.
    /// </summary>
    public Func<bool> IsAlone { get; set; } = () => false;

    /// <summary>
    /// Waits until the replicas count on files that are open here: a moment, when none was for a while.
    /// </summary>
    private ValueTask WhenCountedOnAsync()
    {
        StartHeartbeat();
        if (IsSaidRecently || IsCountedOnAlone())
        {
            return default;
        }
        // Now also if nobody has to wait for it: the first heartbeat might come too late.
        SayUnlessSaying();
        if (_saying == 0 || _nowMicros() - _saidMicros < KnownMicros)
        {
            return default;
        }
        var signal = Signal.Rent();
        _waitingToBeCountedOn.Add(signal);
        return signal.Task;
    }

    private bool IsSaidRecently => TimeSpan.FromMicroseconds(_nowMicros() - _saidMicros) <= s_sayAgainTime;

    /// <summary>Renews open files and locks at the replicas, until no file is open.</summary>
    private void StartHeartbeat()
    {
        if (!_willSayAgain)
        {
            _willSayAgain = true;
            _after(s_sayAgainTime, SayAgain);
        }
    }

    /// <summary>
    /// Nobody else can remove anything now; and when that ends, replicas count on what is open here, as if they had
    /// been told then.
    /// </summary>
    private bool IsCountedOnAlone()
    {
        bool alone = IsAlone();
        _saidMicros = alone ? _nowMicros() : _saidMicros;
        return alone;
    }

    private void SayAgain()
    {
        _willSayAgain = false;
        if (_nodes.Values.Any(n => n.OpenCount > 0))
        {
            StartHeartbeat();
            // Also with the delegation: files that others removed before it expire all the same.
            SayUnlessSaying();
            _work.Start(RenewLocksAsync());
        }
    }

    private void SayUnlessSaying()
    {
        if (_saying == 0)
        {
            _work.Start(SayWhatIsOpenAsync());
        }
    }

    private async ValueTask SayWhatIsOpenAsync()
    {
        _saying++;
        // After a long wait it is not known when the replicas executed it, and heartbeats were skipped.
        if (await SayAllAsync() == Errno.Ok && !IsSaidRecently)
        {
            await SayAllAsync();
        }
        _saying--;
        Signal[] waiting = [.. _waitingToBeCountedOn];
        _waitingToBeCountedOn.Clear();
        Array.ForEach(waiting, w => w.Set());
    }

    private async ValueTask<Errno> SayAllAsync()
    {
        long now = _nowMicros();
        ulong[] open = [.. _nodes.Values.Where(n => n.OpenCount > 0).Select(n => n.Handle.Packed)];
        Errno status = Errno.Ok;
        for (int start = 0; start == 0 || start < open.Length; start += FileLimits.MaxOpenHandles)
        {
            status = await SayAsync(open.AsMemory(start, Math.Min(FileLimits.MaxOpenHandles, open.Length - start)));
        }
        _saidMicros = Math.Max(_saidMicros, now);
        return status;
    }

    private ValueTask<Errno> SayAsync(ReadOnlyMemory<ulong> open)
    {
        OpBuffer buffer = _drive.Rent();
        WireWriter writer = buffer.Begin(FileOp.KeepOpen, Housekeeping);
        writer.U16((ushort)open.Length);
        foreach (ulong handle in open.Span)
        {
            writer.Handle(FileHandle.Unpack(handle));
        }
        return _drive.TellAsync(buffer.Written(writer), call: null);
    }
}
