using BfsCore;
using BfsCore.Engine.Core;
using BfsCore.Host;
using BfsCore.Hosting;
using BfsCore.Hosting.Storage;
using BfsCore.Net.Calls;
using BfsCore.State;
using BfsCore.Storage.Image;
using BfsCore.Storage.Log;
using Microsoft.Extensions.Logging.Abstractions;

namespace BfsSim.Storage;

/// <summary>
/// A replica's disk, which outlives its processes: the files of the host's storage code, and the faults that can hit
/// them. Every fault that damages files stops the process first.
/// </summary>
internal sealed class ReplicaDisk
{
    private const string Directory = "replica";

    /// <summary>Free space that the host leaves to other programs.</summary>
    private const long MarginBytes = 4 << 20;

    private readonly ClusterConfig _config;
    private readonly EventQueue _events;
    private readonly SimRandom _random;
    private readonly SimOptions _options;
    private readonly SimFileSystem _files;
    private readonly DurableContent _durable;
    private readonly List<(string Name, MemberChange Change)> _members = [];
    private SimProcess? _process;
    private PowerLoss _lastLoss;

    /// <summary>The disk of a cluster that has started once: its log has a first record, so it is not blank.</summary>
    internal ReplicaDisk(ClusterConfig config, EventQueue events, SimRandom random, SimOptions options)
    {
        (_config, _events, _random, _options) = (config, events, random, options);
        _files = new SimFileSystem(random.Fork());
        _durable = new DurableContent(_files);
        using VoteLogFile log = VoteLogFile.Open(StartProcess(), Directory);
        new VoteWriter(log).Mark(VoteRecordKind.Base, default, default, default);
        _files.SyncAll();
    }

    /// <summary>The changes in members/.</summary>
    public IReadOnlyList<MemberChange> Members =>
        [.. _members.Where(kept => _files.Find(kept.Name) is not null).Select(kept => kept.Change)];

    /// <summary>The stored view and key counters, for modification while no process runs.</summary>
    public IStableStore Counters => OpenCounters(StartProcess());

    /// <summary>The checkpoint that the image holds after a power failure; zero for the blank state.</summary>
    public SeqNum SavedCheckpoint => _durable.Checkpoint;

    /// <summary>Whether the replica would be blank after a power failure.</summary>
    internal bool IsBlank => _durable.IsBlank;

    /// <summary>How far image and log lead without a gap after a power failure.</summary>
    public SeqNum DurableThrough
    {
        get
        {
            SeqNum through = SavedCheckpoint;
            while (_durable.Committed(through.Next) is { } batch && Holds(through.Next, batch))
            {
                through = through.Next;
            }
            return through;
        }
    }

    /// <summary>Some sectors of the image have gone bad at some time.</summary>
    public bool HasDecayed { get; private set; }

    /// <summary>The last power failure may have taken the end of the vote log.</summary>
    public bool LacksVotes => _lastLoss != PowerLoss.None;

    /// <summary>See <see cref="SimFileSystem.Lies"/>.</summary>
    public bool Lies
    {
        get => _files.Lies;
        set => _files.Lies = value;
    }

    /// <summary>
    /// Other programs have filled the disk. Half of the time they also take the space that the replica frees.
    /// </summary>
    public bool IsFull
    {
        get => _files.FreeBytes is not null;
        set => (_files.FreeBytes, _files.StaysFull) = value ? (0, _random.PerMille(500)) : (default(long?), false);
    }

    internal SimFileSystem Files => _files;

    /// <summary>The approximate size limit of the image, as the host sees it; null for none.</summary>
    internal long? SpaceBytes { get; set; }

    /// <summary>Whether anything but its replica and the power has changed the state's files.</summary>
    internal bool WasTamperedWith { get; private set; }

    /// <summary>Whether the image has reached a number, or the log has the batch, after a power failure.</summary>
    public bool Holds(SeqNum seq, Digest batch) => seq <= SavedCheckpoint || _durable.HasBatch(seq, batch);

    /// <summary>Writes a file of members/, in place of another change with that number and those after it.</summary>
    public void KeepMember(MemberChange change)
    {
        if (Members.Any(kept => kept.Number == change.Number && kept.Digest != change.Digest))
        {
            HashSet<string> stale = [.. _members.Where(k => k.Change.Number >= change.Number).Select(k => k.Name)];
            Remove(stale.Contains);
        }
        if (Members.All(kept => kept.Number != change.Number))
        {
            _members.Add(($"member.{_members.Count}", change));
            _files.Link(_members[^1].Name, new SimFile(_files));
            _files.SyncName(_members[^1].Name);
        }
    }

    /// <summary>Now and then the process had ended before, and the next one was opening the files.</summary>
    public void FailPower(PowerLoss loss)
    {
        if (_random.PerMille(200))
        {
            InterruptOpening();
        }
        _process?.End();
        _files.FailPower(loss);
        _lastLoss = Lies ? PowerLoss.Some : loss;
    }

    /// <param name="lostRecords">With 0 nothing is lost, from 1000 on all that was not synced.</param>
    public void FailPower(int lostRecords) => FailPower(lostRecords switch
    {
        0 => PowerLoss.None,
        < 1000 => PowerLoss.Some,
        _ => PowerLoss.All,
    });

    /// <summary>The state's files are gone; the log is not.</summary>
    public void LoseImage() => Remove(name => name.StartsWith("state.", StringComparison.Ordinal));

    /// <summary>State and log are gone; the counters and members/ are not.</summary>
    public void LoseAll()
    {
        LoseImage();
        Remove(name => name.StartsWith("votes.", StringComparison.Ordinal));
    }

    /// <summary>Sectors go bad: some pages of the image are wrong, or cannot be read.</summary>
    public void Decay(SimRandom random) => DamageImage(random, perMille: 100, (image, page) =>
    {
        HasDecayed = true;
        image.Flip((page * SimFile.PageBytes) + random.Below(SimFile.PageBytes), 4);
        if (random.PerMille(500))
        {
            image.MakeUnreadable(page);
        }
    });

    /// <summary>A sector goes bad in one of the files.</summary>
    public void MakeUnreadable(string name, long page = 0)
    {
        _process?.End();
        WasTamperedWith = true;
        _files.Find(name)?.MakeUnreadable(page);
    }

    /// <summary>A bit flips in one of the log's records.</summary>
    public void DamageLog(SimRandom random)
    {
        SimProcess process = StartProcess();
        WasTamperedWith = true;
        foreach (string name in (string[])["votes.0", "votes.1"])
        {
            using VoteLogPart part = VoteLogPart.Open(process, Path.Combine(Directory, name), reserve: 0);
            part.FindEnd();
            if (part.Bytes > 0)
            {
                _files.Find(name)!.Flip(VoteLogPosition.FirstOffset + random.Below(part.Bytes), 4);
            }
        }
        process.End();
    }

    /// <summary>Corrupts many pages of the image, and in half of the cases updates the digests to match.</summary>
    public void Corrupt(SimRandom random)
    {
        DamageImage(random, perMille: 500, (image, page) =>
            image.Flip((page * SimFile.PageBytes) + random.Below(SimFile.PageBytes), (byte)random.Between(1, 255)));
        using var state = new StateDisk(StartProcess(), Directory);
        if (random.PerMille(500) && !IsFull && StateMeta.Decode(state.ReadMeta()) is { Checkpoint.Value: > 0 } meta)
        {
            var digests = new DigestFile(state, meta.Layout);
            digests.Build(meta.Pages, onProgress: null);
            state.ReplaceMeta((meta with { Root = digests.Root, Used = meta.Pages }).Encode());
        }
    }

    public void CopyFrom(ReplicaDisk other)
    {
        _process?.End();
        _files.CopyFrom(other._files);
        _members.Clear();
        _members.AddRange(other._members);
        WasTamperedWith = other.WasTamperedWith;
    }

    /// <summary>An empty disk takes its place.</summary>
    internal void Replace(IEnumerable<MemberChange> members)
    {
        Remove(_ => true);
        foreach (MemberChange change in members)
        {
            KeepMember(change);
        }
    }

    /// <summary>Stops the previous process and starts the next.</summary>
    /// <param name="isScheduled">False once the process has been stopped.</param>
    internal SimProcess StartProcess(Func<bool>? isScheduled = null)
    {
        _process?.End();
        return _process = new SimProcess(_files, _events, _random.Fork(), _options.SlowestDiskMicros)
        {
            IsScheduled = isScheduled ?? (() => true),
            EvictionsPerMille = _options.EvictionsPerMille,
        };
    }

    internal StorageHost HostOf(SimProcess process) => new(process, Directory, FreeBytes, SaveAfterBytes);

    internal ReplicaStorage OpenStorage(SimProcess process, bool recovers, Action<Action> post) =>
        ReplicaStorage.Open(HostOf(process), _config, recovers, NullLogger.Instance, post);

    internal FileStableStore OpenCounters(SimProcess process) =>
        new(process, Path.Combine(Directory, "stable.store"), _config.N + _config.Clients.Count);

    /// <summary>
    /// A start was killed. If it followed a power failure, that may have been another one, to which the fault plan is
    /// indifferent.
    /// </summary>
    internal void RepeatPowerFailure()
    {
        _process?.End();
        if (!Lies && _random.PerMille(500))
        {
            _files.FailPower(_lastLoss);
        }
    }

    internal static bool MayLackVotes(SimProcess process) => VoteLogFile.MayLackItsEnd(process, Directory);

    /// <summary>
    /// States are small here, so the host's usual threshold would never be reached. Runs that measure latency keep it:
    /// with a low one, checkpoints wait for saves.
    /// </summary>
    private long SaveAfterBytes => (_options.MaxMeanMicros > 0 ? 0 : _options.ImageSavesPerMille) switch
    {
        0 => StateFile.LargeBytes,
        < 1000 => 16 * PagedState.PageBytes,
        _ => 2 * PagedState.PageBytes,
    };

    private long ImageBytes => (long)SimFile.PageBytes * (_files.Find("state.image")?.UsedPages.Count() ?? 0);

    private long FreeBytes() =>
        _files.FreeBytes ?? (SpaceBytes is { } space ? Math.Max(0, MarginBytes + space - ImageBytes) : 1L << 40);

    private void InterruptOpening()
    {
        SimProcess process = StartProcess();
        try
        {
            process.Interrupt(() => OpenStorage(process, recovers: _random.PerMille(300), _ => { }).Dispose(),
                _random.Below(30));
        }
        catch (IOException) when (IsFull || WasTamperedWith)
        {
            // It has ended by itself.
        }
    }

    private void Remove(Func<string, bool> isRemoved)
    {
        _process?.End();
        _files.Remove(isRemoved);
    }

    private void DamageImage(SimRandom random, int perMille, Action<SimFile, long> damage)
    {
        _process?.End();
        WasTamperedWith = true;
        if (_files.Find("state.image") is { } image)
        {
            foreach (long page in image.UsedPages.Where(_ => random.PerMille(perMille)).ToList())
            {
                damage(image, page);
            }
        }
    }
}
