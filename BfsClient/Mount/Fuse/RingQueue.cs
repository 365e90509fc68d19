using System.Collections.Concurrent;
using System.Runtime.InteropServices;
using BfsCore.Hosting;

namespace BfsClient.Mount.Fuse;

/// <summary>
/// The kernel's queue of the calls made on one processor, and a thread that serves it on that processor. The thread
/// enters the event loop with the requests, so a call that is answered at once wakes no other processor. A request
/// holds an entry until its reply, and entries are added as needed.
/// </summary>
[SupportedOSPlatform("linux")]
internal sealed unsafe class RingQueue : IDisposable
{
    private const int FirstEntries = 8;
    private const long WakeTag = -1;

    /// <summary>Entries that have held a larger payload free their memory after a while.</summary>
    private const int SmallPayloadBytes = 64 * 1024;

    private const long TrimMillis = 30_000;

    private readonly FuseRings _rings;
    private readonly EventLoop _loop;
    private readonly IoRing _ring = new();
    private readonly SafeHandle _wake = Native.Own(Native.NewEvent(0, Native.OpenCloseOnExec), "eventfd");
    private readonly ulong[] _wakeCount = GC.AllocateArray<ulong>(1, pinned: true);
    private readonly List<RingEntry> _entries = [];
    private readonly List<RingEntry> _arrived = [];
    private readonly ConcurrentQueue<RingEntry> _answered = new();
    private readonly RingBacklog _backlog;
    private readonly Thread _thread;
    private readonly Action _handOver;
    private int _held;
    private int _isWoken;
    private long _trimAtMillis = long.MaxValue;
    private volatile bool _hasEnded;

    /// <exception cref="IOException">The system has no io_uring for this process, or no memory.</exception>
    public RingQueue(FuseRings rings, EventLoop loop, int processor, string mountPoint)
    {
        (_rings, _loop, Processor, _handOver) = (rings, loop, processor, HandOver);
        _backlog = new RingBacklog(mountPoint);
        _thread = new Thread(Run) { IsBackground = true, Name = $"FUSE ring {processor}" };
        AddEntries(FirstEntries);
    }

    public int Processor { get; }

    /// <summary>The last <see cref="FuseRings.Round"/> for which all earlier calls have arrived here.</summary>
    public long Round { get; private set; }

    public void Start() => _thread.Start();

    /// <summary>Queues an entry's reply for the ring's thread. Must be called within the event loop.</summary>
    public void Answer(RingEntry entry)
    {
        _answered.Enqueue(entry);
        if (Thread.CurrentThread != _thread)
        {
            Wake();
        }
    }

    public void Wake()
    {
        if (Interlocked.Exchange(ref _isWoken, 1) == 0)
        {
            ulong one = 1;
            _ = Native.Write(_wake.Number(), (byte*)&one, sizeof(ulong));
        }
    }

    /// <summary>Joins the thread, so the loop must have dismissed its visitors first.</summary>
    public void Dispose()
    {
        _hasEnded = true;
        Wake();
        if (_thread.IsAlive)
        {
            _thread.Join();
        }
        _ring.Dispose();
        _wake.Dispose();
        _backlog.Dispose();
        _entries.ForEach(entry => entry.Dispose());
    }

    private void Run()
    {
        try
        {
            Processors.BindTo(Processor);
            _ring.Take();
            AwaitWake();
            Register(0);
            while (!_hasEnded)
            {
                Turn();
            }
        }
        catch (IOException e)
        {
            _loop.Post(() => _rings.Failed(e.Message));
        }
    }

    private void Turn()
    {
        long round = _rings.Round;
        int replies = CommitReplies();
        bool onlyLooks = round != Round || !_answered.IsEmpty || (replies > 0 && _backlog.IsPossible);
        _ring.Enter(onlyLooks ? TimeSpan.Zero : WaitTimeout());
        TakeCompletions();
        if (_arrived.Count < replies)
        {
            _backlog.NoteEmpty();
        }
        if (_arrived.Count > 0)
        {
            _loop.Visit(_handOver);
            _arrived.Clear();
        }
        else if (round != Round)
        {
            _loop.Visit(() => EndRound(round));
        }
        if (_held == _entries.Count && _answered.IsEmpty)
        {
            // All held requests may be waiting for locks, while the call that releases those waits for an entry.
            AddEntries(_held);
            Register(_held);
            _backlog.NotePossible();
        }
        else
        {
            Tidy();
        }
    }

    private int CommitReplies()
    {
        int count = 0;
        for (; _ring.FreeSlots > 0 && _answered.TryDequeue(out RingEntry? entry); count++)
        {
            Hold(entry, false);
            _ring.Add(entry.Commit(_rings.Descriptor));
        }
        return count;
    }

    private void TakeCompletions()
    {
        bool woken = false;
        while (_ring.TryTake(out IoRing.Completion completion))
        {
            if (-completion.Result is Native.ENOTCONN or Native.ECONNABORTED)
            {
                // The device reports the reason.
                _hasEnded = true;
            }
            else if (completion.Result < 0)
            {
                throw new IOException(Native.ErrorText(-completion.Result));
            }
            else if (completion.Tag == WakeTag)
            {
                woken = true;
            }
            else
            {
                _arrived.Add(_entries[(int)completion.Tag]);
                Hold(_arrived[^1], true);
            }
        }
        if (woken)
        {
            Interlocked.Exchange(ref _isWoken, 0);
            AwaitWake();
        }
    }

    private void Hold(RingEntry entry, bool isHeld)
    {
        entry.IsHeld = isHeld;
        _held += isHeld ? 1 : -1;
        if (entry.PayloadBytes > SmallPayloadBytes && _trimAtMillis == long.MaxValue)
        {
            _trimAtMillis = Environment.TickCount64 + TrimMillis;
        }
    }

    private void HandOver()
    {
        foreach (RingEntry entry in _arrived)
        {
            _rings.Receive(entry);
        }
    }

    private void EndRound(long round)
    {
        Round = round;
        _rings.OnRoundEnded();
    }

    private TimeSpan? WaitTimeout() => Math.Min(_trimAtMillis, _backlog.DueMillis) is var due and < long.MaxValue
        ? TimeSpan.FromMilliseconds(Math.Max(0, due - Environment.TickCount64)) : null;

    private void Tidy()
    {
        long now = Environment.TickCount64;
        _backlog.PullIfDue(now);
        // Trim only if no submission is pending, as the kernel has yet to read its entry.
        if (now >= _trimAtMillis && _ring.FreeSlots == IoRing.Depth)
        {
            _trimAtMillis = long.MaxValue;
            _entries.FindAll(entry => !entry.IsHeld).ForEach(entry => entry.Trim());
        }
    }

    private void AddEntries(int count)
    {
        for (int i = 0; i < count; i++)
        {
            _entries.Add(new RingEntry(this, _entries.Count));
        }
    }

    private void Register(int first)
    {
        foreach (RingEntry entry in _entries[first..])
        {
            _ring.Add(entry.Registration(_rings.Descriptor));
        }
    }

    private void AwaitWake() => _ring.Add(new IoRing.Submission
    {
        Operation = IoRing.Submission.Read,
        Descriptor = _wake.Number(),
        Address = (void*)Marshal.UnsafeAddrOfPinnedArrayElement(_wakeCount, 0),
        Length = sizeof(ulong),
        Tag = WakeTag,
    });
}
