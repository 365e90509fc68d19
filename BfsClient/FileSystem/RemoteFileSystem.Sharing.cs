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
        if (!_willSayAgain)
        {
            _willSayAgain = true;
            _after(s_sayAgainTime, SayAgain);
        }
        if (_nowMicros() - _saidMicros < KnownMicros || IsCountedOnAlone())
        {
            return default;
        }
        var signal = Signal.Rent();
        _waitingToBeCountedOn.Add(signal);
        if (_waitingToBeCountedOn.Count == 1)
        {
            _work.Start(SayWhatIsOpenAsync());
        }
        return signal.Task;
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
        _willSayAgain = _nodes.Values.Any(n => n.OpenCount > 0);
        if (!_willSayAgain)
        {
            return;
        }
        _after(s_sayAgainTime, SayAgain);
        if (!IsCountedOnAlone())
        {
            _work.Start(SayWhatIsOpenAsync());
            // Who says nothing for half a minute may lose its locks.
            _work.Start(ConfirmLocksAsync(l => l.Locks.Held.Count > 0));
        }
    }

    private async ValueTask SayWhatIsOpenAsync()
    {
        long now = _nowMicros();
        ulong[] open = [.. _nodes.Values.Where(n => n.OpenCount > 0).Select(n => n.Handle.Packed)];
        for (int start = 0; start == 0 || start < open.Length; start += FileLimits.MaxOpenHandles)
        {
            await SayAsync(open.AsMemory(start, Math.Min(FileLimits.MaxOpenHandles, open.Length - start)));
        }
        _saidMicros = now;
        Signal[] waiting = [.. _waitingToBeCountedOn];
        _waitingToBeCountedOn.Clear();
        Array.ForEach(waiting, w => w.Set());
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
