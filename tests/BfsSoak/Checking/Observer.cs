using System.Diagnostics;
using System.Text;

namespace BfsSoak.Checking;

/// <summary>Follows the history as it grows, has it checked, and keeps the figures that the run waits for.</summary>
internal sealed class Observer(History history) : IDisposable
{
    private const int RecentFiles = 16;

    private readonly Lock _lock = new();
    private readonly Checker _checker = new();
    private readonly ProgramChecker _programs = new();
    private readonly FileStream _file = new(history.Path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite);
    private readonly byte[] _buffer = new byte[1 << 20];
    private readonly Dictionary<string, double> _firstUnsynced = [];
    private readonly Dictionary<string, double> _syncedFrom = [];
    private readonly Dictionary<string, int> _reads = [];
    private readonly List<(double End, int Millis)> _syncs = [];
    private readonly List<string> _recent = [];
    private readonly SortedDictionary<string, int> _errors = [];
    private Finding? _suspicion;
    private long _writtenBlocks;

    /// <summary>The first violation; its evidence ends with the line that shows it.</summary>
    public Finding? Violation { get; private set; }

    /// <summary>This round has a finding that <see cref="Finding.MayBeLate"/>; see <see cref="Decide"/>.</summary>
    public bool HasSuspicion => Current(() => _suspicion is not null);

    /// <inheritdoc cref="RoundModel.MayHideLoss"/>
    public bool MayHideLoss => Current(() => _programs.MayHideLoss);

    public int ProgramSteps => Current(() => _programs.Steps);

    /// <summary>What the random programs have done, as "12 locks, 30 writes, ...".</summary>
    public string Tally => Current(() => _programs.Tally);

    public (double End, int Millis)[] Syncs => Current(_syncs.ToArray);

    /// <summary>What the writers have tried to write; real programs add to that.</summary>
    public long WrittenBytes => Current(() => _writtenBlocks * Blocks.Size);

    public string[] Files => Current(() => _checker.Files.ToArray());

    public string[] RecentlyWritten => Current(_recent.ToArray);

    public int Reads => Current(() => _reads.Values.Sum());

    /// <summary>The errors that faults explain, as "3 EIO".</summary>
    public string[] Errors => Current(() => _errors.Select(e => $"{e.Value} {e.Key}").ToArray());

    /// <summary>How many reads the actor has finished.</summary>
    public int ReadsOf(string actor) => Current(() => _reads.GetValueOrDefault(actor));

    /// <summary>Whether fsync has acknowledged writes that the actor all began after this time.</summary>
    public bool HasSyncedSince(string actor, double seconds) =>
        Current(() => _syncedFrom.GetValueOrDefault(actor, -1) > seconds);

    /// <summary>Whether a call of this random program has failed in the current round.</summary>
    public bool HasFailed(string actor) => Current(() => _programs.HasFailed(actor));

    public string LastStepOf(string actor) => Current(() => _programs.LastStepOf(actor));

    public bool WasDisturbed(string actor) => Current(() => _checker.WasDisturbed(actor));

    /// <summary>Makes the suspicion, if there is one, a violation; or drops it.</summary>
    public void Decide(bool excused)
    {
        lock (_lock)
        {
            CatchUp();
            Violation ??= excused ? null : _suspicion;
            _suspicion = null;
        }
    }

    /// <summary>Checks the lines that were added since the last call.</summary>
    public void CatchUp()
    {
        lock (_lock)
        {
            while (_file.Read(_buffer) is var read and > 0)
            {
                int whole = _buffer.AsSpan(0, read).LastIndexOf((byte)'\n') + 1;
                _file.Position -= read - whole;
                if (whole == 0)
                {
                    Debug.Assert(read < _buffer.Length, "lines are shorter than the buffer");
                    return;
                }
                Array.ForEach(Encoding.UTF8.GetString(_buffer, 0, whole - 1).Split('\n'), l => Take(Entry.Parse(l)));
            }
        }
    }

    public void Dispose() => _file.Dispose();

    private T Current<T>(Func<T> value)
    {
        lock (_lock)
        {
            CatchUp();
            return value();
        }
    }

    private void Take(Entry entry)
    {
        if (_checker.Check(entry) is { } problem)
        {
            Violation ??= new Finding(problem, entry);
        }
        Finding? finding = _programs.Check(entry);
        if (finding is { MayBeLate: true })
        {
            _suspicion ??= finding;
        }
        else
        {
            Violation ??= finding;
        }
        switch (entry.Step)
        {
            case Step.Write or Step.Truncate:
                _writtenBlocks += entry.Step == Step.Write ? entry.Number(1) : 0;
                _firstUnsynced.TryAdd(entry.Actor, entry.Seconds);
                _recent.Remove(entry.Subject);
                _recent.Add(entry.Subject);
                _recent.RemoveRange(0, Math.Max(0, _recent.Count - RecentFiles));
                break;
            case Step.Synced when _firstUnsynced.Remove(entry.Actor, out double from):
                _syncedFrom[entry.Actor] = from;
                _syncs.Add((entry.Seconds, entry.Number(0)));
                break;
            case Step.Error:
                _firstUnsynced.Remove(entry.Actor);
                goto case Step.Failed;
            case Step.Failed:
                _errors[entry.Word(0)] = _errors.GetValueOrDefault(entry.Word(0)) + 1;
                break;
        }
        if (entry.Step is Step.Read or Step.Error && entry.Actor.EndsWith("/read", StringComparison.Ordinal))
        {
            _reads[entry.Actor] = _reads.GetValueOrDefault(entry.Actor) + 1;
        }
    }
}
