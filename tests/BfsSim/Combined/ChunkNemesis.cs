using BfsCore;
using BfsCore.Messages;
using BfsCore.Model;
using BfsCore.Model.Configuration;
using BfsDrive.Chunks;
using BfsDrive.Protocol;
using BfsSim.Chunks;
using BfsSim.Services;

namespace BfsSim.Combined;

/// <summary>
/// Schedules writes, reads, clones and removals of small chunks among the <see cref="Nemesis"/>'s faults, and faults of
/// their own: lost messages, damaged fragments, forged chunks, expiries and changes of the layout. Liars lie about
/// chunks too: see <see cref="World.WithChunkLies"/>. The <see cref="ChunkChecker"/> checks the outcome.
/// </summary>
internal sealed class ChunkNemesis
{
    private const int RetryMicros = 40_000, RefusalMicros = 400_000, LongestFaultMicros = 2_000_000;
    private const int Files = 3, Windows = 4, MaxChunkBytes = 5 * ChunkShape.BlockBytes;

    private readonly World _world;
    private readonly Nemesis _nemesis;
    private readonly SimRandom _random;
    private readonly Dictionary<string, FileHandle> _handles = [];

    public ChunkNemesis(World world, Nemesis nemesis, SimRandom random)
    {
        (_world, _nemesis, _random) = (world, nemesis, random);
        Array.ForEach(world.Clients, client => client.IsOnOneMachine = random.PerMille(300));
    }

    private ChunkChecker Checker => _world.Chunks!;

    public static DataLayout DrawLayout(FaultModel tolerates, SimRandom random) =>
        tolerates == FaultModel.Crashes || random.PerMille(300) ? DataLayout.Copies : DataLayout.Coded;

    public void Begin()
    {
        // Faults often stop the drive for most of a run, so some chunks come before them.
        Schedule(4, 6, Write, withinMicros: RetryMicros);
        Schedule(5, 10, Write);
        Schedule(6, 12, client => WithFile(client, file => Read(client, file)));
        Schedule(5, 10, client => WithFile(client, file => Change(client, file)));
        Schedule(0, 3, client => WithFile(client, file => Reserve(client, slot => Forge(client, file, slot))));
        Schedule(0, 3, _ => DropMessages());
        Sometimes(250, Damage);
        // Reservations expire, and freed slots are used again.
        Sometimes(400, () => _nemesis.AdvanceClocks(ChunkWire.ReservationNanos * 3 / 2));
        Sometimes(_world.HasRealKeys ? 600 : 0, ChangeLayout);
        Sometimes(_world.HasRealKeys ? 300 : 0, ChangeLayout);
    }

    private void Schedule(int least, int most, Action<LedgerClient> action, long? withinMicros = null)
    {
        for (int times = _random.Between(least, most); times > 0; times--)
        {
            LedgerClient client = _random.Choose(_world.Clients.AsSpan(..^World.SpareClients));
            Later(_random.Below(withinMicros ?? _world.Options.HealMicros), () => action(client));
        }
    }

    private void Sometimes(int perMille, Func<bool> attempt)
    {
        if (_random.PerMille(perMille))
        {
            _nemesis.Attempt(_random.Below(_world.Options.HealMicros), attempt);
        }
    }

    private void Later(long micros, Action action) => _nemesis.Attempt(micros, () =>
    {
        action();
        return true;
    });

    private void Invoke(LedgerClient client, byte[] operation, Action<byte[]>? succeeded = null, Action? failed = null,
        RequestKind? kind = null)
    {
        kind ??= _random.PerMille(300) ? RequestKind.Durable : RequestKind.Ordered;
        _nemesis.Attempt(0, () => client.TryInvoke(operation, kind.Value, result =>
        {
            Errno status = ChunkRequests.StatusOf(result);
            if (status == Errno.Ok)
            {
                // Not within the engine's callback.
                Later(0, () => succeeded?.Invoke(result));
                return;
            }
            _world.Tally.Add($"chunks: {(FileOp)BitConverter.ToUInt16(operation)} gives {status}");
            if (status == Errno.ESTALE)
            {
                _handles.Clear();
            }
            failed?.Invoke();
        }), RetryMicros);
    }

    private string AnyName() => $"chunks{_random.Below(Files)}";

    private void WithFile(LedgerClient client, Action<FileHandle> action)
    {
        string name = AnyName();
        if (_handles.TryGetValue(name, out FileHandle known))
        {
            action(known);
            return;
        }
        Invoke(client, ChunkRequests.Create(name), result =>
        {
            _handles[name] = ChunkRequests.CreatedBy(result);
            action(_handles[name]);
        });
    }

    /// <summary>The version, the layout and the free space may yet change.</summary>
    private void Reserve(LedgerClient client, Action<ChunkReservation> action) =>
        Invoke(client, ChunkRequests.Reserve(), result => action(ChunkRequests.ReservedBy(result)),
            failed: () => Later(_random.Below(2 * RefusalMicros), () => Reserve(client, action)));

    /// <summary>An Attach must cover the window's last chunk, so most have the same size.</summary>
    private int DrawBytes() => _random.PerMille(600) ? MaxChunkBytes : _random.Between(1, MaxChunkBytes);

    private void Write(LedgerClient client) =>
        WithFile(client, file => Reserve(client, slot => Store(client, file, slot)));

    private void Store(LedgerClient client, FileHandle file, ChunkReservation reservation)
    {
        byte[] content = new byte[DrawBytes()];
        _random.Fill(content.AsSpan(_random.PerMille(100) ? content.Length / 2 : 0));
        Checker.Store(client, reservation, content, chunk =>
        {
            if (chunk is not null)
            {
                Later(_random.PerMille(200) ? _random.Below(LongestFaultMicros) : 0,
                    () => Attach(client, file, reservation, chunk.Id));
            }
        });
    }

    private void Attach(LedgerClient client, FileHandle file, ChunkReservation reservation, ChunkId chunk) =>
        Invoke(client, ChunkRequests.Attach(file, _random.Below(Windows), reservation.Nanos, chunk), _ =>
        {
            _world.Note($"{client.Id} has attached slot {chunk.Slot}");
            _world.Occurred.Add(Feature.ChunkWrite);
            Checker.Check();
        });

    private void Forge(LedgerClient client, FileHandle file, ChunkReservation reservation)
    {
        Forgery forgery = _random.Choose(Enum.GetValues<Forgery>());
        _world.Note($"{client.Id} forges a chunk in slot {reservation.Slot}: {forgery}");
        ChunkId chunk = _world.ForgerOf(client, _random).Store(reservation, DrawBytes(), forgery);
        Invoke(client, ChunkRequests.Attach(file, _random.Below(Windows), reservation.Nanos, chunk),
            _ => _world.Tally.Add($"chunks: forged, {forgery}"));
    }

    private void Read(LedgerClient client, FileHandle file) => Invoke(client, ChunkRequests.Map(file), result =>
    {
        foreach (ChunkId chunk in ChunkRequests.MappedBy(result))
        {
            int offset = _random.Choose(0, _random.Below(chunk.Bytes));
            int count = _random.Choose(chunk.Bytes - offset, _random.Between(1, chunk.Bytes - offset));
            // A mount may have cached the map.
            Later(_random.Choose(0, 0, _random.Below(LongestFaultMicros)),
                () => Checker.Read(client, chunk, offset, count, _ => { }));
        }
    }, kind: RequestKind.ReadOnly);

    private void Change(LedgerClient client, FileHandle file)
    {
        ulong offset = ChunkRequests.StartOf(_random.Below(Windows)) + (ulong)_random.Below(MaxChunkBytes);
        switch (_random.Below(5))
        {
            case 0:
                string name = AnyName();
                Invoke(client, ChunkRequests.Unlink(name), _ => _handles.Remove(name));
                break;
            case 1:
                Invoke(client, ChunkRequests.Truncate(file, _random.Choose(0UL, offset)));
                break;
            case 2:
                Invoke(client, ChunkRequests.Write(file, offset, [1, 2, 3]));
                break;
            default:
                WithFile(client, source =>
                    Invoke(client, ChunkRequests.Clone(file, source), _ => _world.Tally.Add("chunks: clones")));
                break;
        }
    }

    private void DropMessages()
    {
        ChunkTag tag = _random.Choose(ChunkTag.Store, ChunkTag.Store, ChunkTag.Stored, ChunkTag.Fetch);
        int to = _random.Below(_world.Config.N);
        (int, MessageTag) filter = (tag == ChunkTag.Stored ? _world.Config.N + (to % 2) : to, (MessageTag)tag);
        _world.Note($"dropped: {tag} to {filter.Item1}");
        _world.Filters.Add(filter);
        Later(_random.Below(LongestFaultMicros), () => _world.Filters.Remove(filter));
    }

    /// <summary>The replica runs on, and counts among the f from now on.</summary>
    private bool Damage()
    {
        IReadOnlyList<KnownChunk> named = Checker.NamedAt(_world.Promises.Latest);
        if (named.Count == 0 || _nemesis.Victim(m => m.Flaws == Flaws.None) is not { } victim)
        {
            return false;
        }
        _world.Note($"fragments of replica {victim.Address} are damaged");
        _world.Tally.Add("chunks: damaged disks");
        victim.Flaws |= Flaws.Damaged;
        DiskFragments disk = Checker.Disks[victim.Address];
        foreach (ChunkId chunk in named.Select(known => known.Id).Where(disk.Has))
        {
            int blocks = chunk.Shape.DiskBytes / ChunkShape.BlockBytes;
            _random.Choose<Action>(
                () => disk.Flip(chunk, _random.Below(chunk.Shape.DiskBytes)),
                () => disk.MakeUnreadable(chunk, _random.Below(blocks)),
                () => disk.Erase(chunk, _random.Below(blocks), blocks: 1),
                () => disk.Erase(chunk, firstBlock: 0, blocks))();
        }
        return true;
    }

    private bool ChangeLayout()
    {
        if (!_world.MayChange || _world.Promises.Durable.Version < ProtocolFeatures.Chunks)
        {
            return false;
        }
        DataLayout layout = _random.Choose([.. Enum.GetValues<DataLayout>().Where(data =>
            data != _world.Admin.Members.Data && (_world.Config with { Data = data }).DataProblem is null)]);
        _world.Note($"the layout is to become {layout}");
        _nemesis.Change(ChangeOf.Settings([new Setting("data", $"{(int)layout}")]),
            () => _world.Tally.Add("chunks: changes of the layout"));
        return true;
    }
}
