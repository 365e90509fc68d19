using System.Globalization;
using BfsSoak.Checking;

namespace BfsSoak.Programs;

/// <summary>
/// A process that follows orders on one mount. One thread makes all its calls, so its locks are its own.
/// </summary>
internal sealed class RandomProgram(Recorder recorder, Inbox inbox, Random random)
{
    private const int PauseAfterErrorMillis = 100;

    public static int Run(string[] arguments)
    {
        Posix.ClearUmask();
        var history = new History(arguments[0], long.Parse(arguments[1], CultureInfo.InvariantCulture));
        var inbox = new Inbox();
        SignalSource.Start(() => inbox.Current is { Mode: Mode.Work } order ? order.Signals : Signals.None);
        new RandomProgram(new Recorder(history, arguments[2], arguments[3], inbox), inbox,
            new Random(int.Parse(arguments[4], CultureInfo.InvariantCulture))).Serve();
        return 0;
    }

    private void Serve()
    {
        Activities? activities = null;
        for (Order order = inbox.After(null); ; order = inbox.Current!)
        {
            if (activities?.Directory != order.Directory)
            {
                activities = new Activities(recorder, inbox, order, random);
            }
            try
            {
                Follow(order, activities);
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException)
            {
                recorder.Fail(e is PosixException ? e.Message : $"FAILED {e.Message}");
                Thread.Sleep(PauseAfterErrorMillis);
            }
            if (order.Mode is Mode.Work or Mode.Hold)
            {
                Thread.Sleep(random.Next(order.PauseMillis + 1));
            }
            else
            {
                inbox.Comply(order);
            }
        }
    }

    private void Follow(Order order, Activities activities)
    {
        switch (order.Mode)
        {
            case Mode.Prepare:
                activities.Prepare();
                break;
            case Mode.Work or Mode.Hold:
                activities.PerformOne(order);
                break;
            case Mode.Rest:
                activities.CloseAll();
                break;
            case Mode.Sweep:
                recorder.Sweep(order.Directory);
                break;
        }
    }
}
