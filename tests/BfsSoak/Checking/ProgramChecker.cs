namespace BfsSoak.Checking;

/// <summary>
/// Checks the history of the random programs, round by round. It knows which faults are in effect, and leaves the
/// calls to a <see cref="RoundModel"/>.
/// </summary>
internal sealed class ProgramChecker
{
    private readonly Dictionary<string, Excuse> _ofMounts = [];
    private readonly HashSet<string> _cutOffMachines = [];
    private readonly Dictionary<string, Entry> _lastSteps = [];
    private readonly Dictionary<Step, int> _counts = [];
    private Excuse _ofAll;
    private RoundModel? _round;
    private int _lostLocks;
    private int _line;

    public string Tally => $"{Count(Step.Locked)} locks, {_lostLocks + (_round?.LostLocks ?? 0)} of them lost; "
        + $"{Count(Step.Writing) + Count(Step.Appending)} writes; {Count(Step.Renamed)} renames; "
        + $"{Count(Step.Got) + Count(Step.GotLog) + Count(Step.Found)} reads";

    /// <summary>How many lines the programs have recorded.</summary>
    public int Steps => _counts.Values.Sum();

    /// <inheritdoc cref="RoundModel.MayHideLoss"/>
    public bool MayHideLoss => _round?.MayHideLoss == true;

    public bool HasFailed(string actor) => _round?.HasFailed(actor) == true;

    public string LastStepOf(string actor) => _lastSteps.TryGetValue(actor, out Entry? last) ? $"{last}" : actor;

    /// <returns>The violation that this line shows, or null.</returns>
    public Finding? Check(Entry entry)
    {
        _line++;
        if (entry.Step is >= Step.Opening and <= Step.Failed)
        {
            _counts[entry.Step] = Count(entry.Step) + 1;
            _lastSteps[entry.Actor] = entry;
            // Nobody waits for the programs of a doomed mount, so they may still be in an earlier round.
            return entry.Subject.Split('/')[0] == _round?.Directory && _round.Check(new Line(_line, entry)) is { } found
                ? Describe(found, entry, _round) : null;
        }
        switch (entry.Step)
        {
            case Step.Round:
                _lostLocks += _round?.LostLocks ?? 0;
                _round = new RoundModel(entry.Subject, ExcusesOf);
                break;
            case Step.Full:
                _ofAll |= Excuse.Full;
                break;
            case Step.CutOff:
                _cutOffMachines.Add(entry.Subject);
                break;
            case Step.Doomed or Step.Guest:
                _ofMounts[entry.Subject] = _ofMounts.GetValueOrDefault(entry.Subject)
                    | (entry.Step == Step.Guest ? Excuse.Guest : Excuse.Doomed);
                break;
            case Step.Calm:
                _ofAll = Excuse.None;
                _cutOffMachines.Clear();
                break;
            default:
                return null;
        }
        // A round keeps its excuses to its end: its files may show the fault at any time.
        _round?.Allow(_ofAll);
        return null;
    }

    private static Finding Describe(Finding found, Entry entry, RoundModel round)
    {
        Entry[] evidence = [.. found.Evidence.Distinct().OrderBy(e => e.Seconds), entry];
        return new Finding($"{entry.Actor}, {entry.Subject}: {found.Problem}", evidence)
        {
            MayBeLate = evidence.Any(line => round.WasCutOff(line.Mount)),
        };
    }

    /// <param name="mount">"MACHINE.LIFE".</param>
    private Excuse ExcusesOf(string mount) => _ofMounts.GetValueOrDefault(mount)
        | (_cutOffMachines.Contains(mount.Split('.')[0]) ? Excuse.CutOff : Excuse.None);

    private int Count(Step step) => _counts.GetValueOrDefault(step);
}
