using BfsSoak.Workload;

namespace BfsSoak.Programs;

/// <summary>A program's standard input, which a thread of its own reads. The process exits at its end.</summary>
internal sealed class Inbox
{
    private readonly object _changed = new();
    private volatile Order? _current;
    private volatile bool _defersSyncs;

    public Inbox() => new Thread(Read) { IsBackground = true }.Start();

    public Order? Current => _current;

    /// <summary>Waits for another order than this one.</summary>
    public Order After(Order? order)
    {
        WaitWhile(() => _current == order);
        return _current!;
    }

    /// <summary>Reports that the order is carried out, and waits for the next.</summary>
    public void Comply(Order order)
    {
        Console.WriteLine(order.Number);
        After(order);
    }

    /// <summary>Waits while the nemesis wants unsynced data for a power failure.</summary>
    public void AwaitSyncsAllowed() => WaitWhile(() => _defersSyncs);

    private void WaitWhile(Func<bool> condition)
    {
        lock (_changed)
        {
            while (condition())
            {
                Monitor.Wait(_changed);
            }
        }
    }

    private void Read()
    {
        while (Console.ReadLine() is { } line)
        {
            lock (_changed)
            {
                if (line is Worker.DeferSyncs or Worker.ResumeSyncs)
                {
                    _defersSyncs = line == Worker.DeferSyncs;
                }
                else
                {
                    _current = Order.Parse(line);
                }
                Monitor.PulseAll(_changed);
            }
        }
        Environment.Exit(0);
    }
}
