namespace BfsSoak.Checking;

/// <summary>
/// Checks a history line by line against the manual: acknowledged data, whose data a file holds, errors, revocations,
/// owners, dates, snapshots and checkpoint digests. Locks and files with several writers are left to
/// <see cref="ProgramChecker"/>.
/// </summary>
internal sealed class Checker
{
    /// <summary>Well above maxClockSkewMillis, and far below the hours by which clocks are set wrong.</summary>
    private const int DateToleranceSeconds = 60;

    private readonly Dictionary<string, FileModel> _files = [];
    private readonly Dictionary<string, CopyModel> _copies = [];
    private readonly Dictionary<string, string> _owners = [];
    private readonly HashSet<string> _doomed = [];
    private readonly Dictionary<string, int> _revokedAt = [];
    private readonly Dictionary<string, int[]> _acknowledgedAtOpen = [];
    private readonly Dictionary<string, (string Mount, string Detail)> _finalReads = [];
    private readonly Dictionary<string, (string Replica, string Digest)> _checkpoints = [];

    /// <summary>For each actor, from which line on its calls are not known to have succeeded.</summary>
    private readonly Dictionary<string, int> _exposedSince = [];

    /// <summary>For each condition, the last line at which it held; int.MaxValue while it does.</summary>
    private readonly Dictionary<Step, int> _heldUntil = [];

    /// <summary>The same for each machine that was cut off, or whose mount was doomed.</summary>
    private readonly Dictionary<string, int> _awayUntil = [];

    private int _line;
    private int _lastCalm;
    private bool _quiet;

    /// <summary>The files that were written and not removed.</summary>
    public IEnumerable<string> Files => _files.Where(f => !f.Value.Removed).Select(f => f.Key);

    /// <summary>Whether a fault since the actor's last Open or Synced could have cost it data.</summary>
    public bool WasDisturbed(string actor) => _doomed.Contains(actor.Split('/')[0])
        || Held(Step.Full, _exposedSince.GetValueOrDefault(actor));

    /// <returns>The violation that this line shows, or null.</returns>
    public string? Check(Entry entry)
    {
        _line++;
        string? problem = entry.Step switch
        {
            Step.Synced => CheckSync(entry),
            Step.Error => CheckError(entry),
            Step.Read => CheckRead(entry),
            Step.Dated => CheckDate(entry),
            Step.Checkpoint => CheckDigest(entry),
            Step.Overtaken => CheckOvertaking(entry),
            // A replica also repairs its state if it had run ahead of a rollback, or had no room to save it.
            Step.Diverged when !Held(Step.Rollback, _line) && !Held(Step.Full, _line) =>
                $"it has diverged: {entry.Detail}",
            _ => null,
        };
        Record(entry);
        return problem is null ? null : $"{entry.Actor}, {entry.Subject}: {problem}";
    }

    private void Record(Entry entry)
    {
        switch (entry.Step)
        {
            case Step.Write or Step.Truncate:
                _exposedSince.TryAdd(entry.Actor, _line);
                _files.TryAdd(entry.Subject, new FileModel(entry.Subject, _line));
                _files[entry.Subject].Add(new FileModel.Write(entry.Number(0), entry.Number(1), entry.Number(2), _line,
                    Refused: _revokedAt.ContainsKey(entry.Mount), Truncates: entry.Step == Step.Truncate));
                break;
            case Step.Synced:
                _exposedSince[entry.Actor] = _line;
                _files[entry.Subject].Acknowledge();
                break;
            case Step.Error when !_acknowledgedAtOpen.Remove(entry.Actor):
                _files.GetValueOrDefault(entry.Subject)?.Fail();
                break;
            case Step.Remove when _files.TryGetValue(entry.Subject, out FileModel? file):
                file.Removed = true;
                break;
            case Step.Open:
                _exposedSince[entry.Actor] = _line;
                _acknowledgedAtOpen[entry.Actor] = _files.GetValueOrDefault(entry.Subject)?.Acknowledged ?? [];
                break;
            case Step.Copying:
                _copies[entry.Subject] = new CopyModel(Files.ToDictionary(f => f, f => _files[f].Acknowledged));
                break;
            case Step.Copied:
                _copies[entry.Subject].Complete(_line, Files);
                break;
            case Step.Discarding:
                _copies.Remove(entry.Subject);
                break;
            case Step.Mounted:
                _owners[entry.Subject] = entry.Detail;
                break;
            case Step.Doomed:
                _doomed.Add(entry.Subject);
                _awayUntil[MachineOf(entry.Subject)] = int.MaxValue;
                break;
            case Step.CutOff:
                _awayUntil[entry.Subject] = int.MaxValue;
                break;
            case Step.Revoked:
                _revokedAt[entry.Subject] = _line;
                break;
            case Step.Rollback or Step.Full or Step.Skew:
                _heldUntil[entry.Step] = int.MaxValue;
                break;
            case Step.Calm:
                _heldUntil.Keys.ToList().ForEach(step => _heldUntil[step] = Math.Min(_heldUntil[step], _line));
                foreach (string machine in _awayUntil.Keys.Where(HasWorkingMount).ToList())
                {
                    _awayUntil[machine] = Math.Min(_awayUntil[machine], _line);
                }
                _lastCalm = _line;
                break;
            case Step.Quiet:
                _quiet = true;
                break;
        }
    }

    private static string MachineOf(string mount) => mount.Split('.')[0];

    private bool HasWorkingMount(string machine) => _owners.Keys.Except(_doomed).Any(m => MachineOf(m) == machine);

    private bool Held(Step condition, int since) => _heldUntil.TryGetValue(condition, out int until) && until >= since;

    private string? CheckSync(Entry entry) => _files[entry.Subject].Unsynced.Any(w => w.Refused)
        ? "fsync acknowledged a write of a revoked client" : null;

    /// <summary>The logs are read now and then, so the cause may lie in the last episode.</summary>
    private string? CheckOvertaking(Entry entry) =>
        _awayUntil.GetValueOrDefault(entry.Subject, -1) >= _lastCalm || Held(Step.Full, _lastCalm) ? null
            : $"it was not away, but has logged: {entry.Detail}";

    private string? CheckError(Entry entry)
    {
        int since = _exposedSince.GetValueOrDefault(entry.Actor);
        bool allowed = _doomed.Contains(entry.Mount) || entry.Word(0) switch
        {
            // A change that found no room after it was acknowledged is saved for the next mount.
            "EIO" => Held(Step.Full, since) && entry.Word(1) is "fsync" or "close" or "open",
            "ESTALE" when CopyModel.Split(entry.Subject).Copy is { } copy => !_copies.ContainsKey(copy),
            "ESTALE" => _files.GetValueOrDefault(entry.Subject) is { Removed: true },
            "ENOSPC" => Held(Step.Full, since),
            "FAILED" => WasDisturbed(entry.Actor),
            _ => false,
        };
        return allowed ? null : $"no fault allows this error: {entry.Detail}";
    }

    private string? CheckRead(Entry entry)
    {
        (string? name, string path) = CopyModel.Split(entry.Subject);
        FileModel file = _files[path];
        _acknowledgedAtOpen.Remove(entry.Actor, out int[]? atOpen);
        string[] words = entry.Detail.Split(' ', StringSplitOptions.RemoveEmptyEntries);
        if (name is null)
        {
            return CheckContent(entry.Mount, path, words,
                file.Removed || _revokedAt.ContainsKey(entry.Mount) ? [] : atOpen!) ?? CheckAgreement(entry);
        }
        return _copies.TryGetValue(name, out CopyModel? copy) && !_doomed.Contains(entry.Mount)
            ? CheckContent(entry.Mount, path, words, copy.PromisedOf(path), copy.CompletedAt)
                ?? copy.Judge(entry, file, words[1..])
            : CheckContent(entry.Mount, path, words, []);
    }

    private string? CheckContent(string mount, string path, string[] words, int[] acknowledged,
        int copiedAt = int.MaxValue)
    {
        if (words is ["missing"])
        {
            return acknowledged.Length > 0 ? "it is missing, but fsync acknowledged it" : null;
        }
        return _owners.TryGetValue(path.Split('/')[0], out string? owner) && owner != words[0]
            ? $"it belongs to user {words[0]}, not {owner}"
            : _files[path].Judge(words[1..], acknowledged, _revokedAt.GetValueOrDefault(mount, int.MaxValue),
                copiedAt, mayLackWrites: Held(Step.Full, _files[path].CreatedAt));
    }

    private string? CheckAgreement(Entry entry)
    {
        if (!_quiet || _finalReads.TryAdd(entry.Subject, (entry.Mount, entry.Detail)))
        {
            return null;
        }
        (string mount, string detail) = _finalReads[entry.Subject];
        return detail == entry.Detail ? null : $"nobody writes, but mount {mount} read something else";
    }

    private string? CheckDate(Entry entry) =>
        Math.Abs(entry.Number(0)) > DateToleranceSeconds && !Held(Step.Skew, _files[entry.Subject].CreatedAt)
            ? $"the new file's mtime is {entry.Number(0)} s from the clock" : null;

    private string? CheckDigest(Entry entry)
    {
        if (Held(Step.Rollback, _line))
        {
            // Batches that were not durable may be replaced by others.
            _checkpoints.Clear();
            return null;
        }
        _checkpoints.TryAdd(entry.Word(0), (entry.Subject, entry.Word(1)));
        (string replica, string digest) = _checkpoints[entry.Word(0)];
        return digest == entry.Word(1) ? null : $"its checkpoint {entry.Word(0)} differs from that of {replica}";
    }
}
