using System.Numerics;
using BfsCore.Messages;
using BfsDrive.Chunks.Fragments;

namespace BfsDrive.Chunks.Reading;

/// <summary>What a fetch must deliver: the same range of blocks from each of the given fragments.</summary>
/// <param name="Decodes">
/// True if any k whole fragments will do. If false, the goal is one fragment, and only its holders are asked.
/// </param>
internal sealed record FetchGoal(ChunkId Chunk, int[] Fragments, int FirstBlock, int Blocks, bool Decodes)
{
    /// <summary>
    /// Ask all other replicas for the one fragment: any may have it among its seeds.
    /// </summary>
    public bool IsOfSeed { get; init; }

    /// <summary>How many intact answers the fetch needs.</summary>
    public int Answers => Decodes ? Chunk.DataFragments : 1;

    public int Bytes => Answers * Blocks * ChunkShape.BlockBytes;
}

/// <summary>One fetch. It asks as few replicas as it needs, and another for each that fails or is late.</summary>
/// <param name="patienceMicros">The least time for an answer, which may queue behind others on a slow link.</param>
internal sealed class ChunkFetch(ChunkPort port, ReplicaRanking sources, FetchGoal goal, uint request,
    long patienceMicros, Action<int> onFalseAnswer, Action<FetchStatus, ChunkData?> ended)
{
    /// <summary>How many times a silent replica is asked again when no other is left to ask.</summary>
    private const int MaxRepetitions = 3;

    private readonly List<(int Index, ChunkMessage Message)> _intact = [];
    private readonly long[] _askedMicros = new long[port.Replicas];
    private Queue<int> _unasked = new();

    // Replicas that were asked and have not answered, and those of them that are late.
    private ulong _awaited;
    private ulong _late;
    private int _verifying;
    private bool _hasEnded;

    public void Start()
    {
        int n = port.Replicas;
        _unasked = new Queue<int>(Enumerable.Range(0, n).Select(i => ChunkShape.ReplicaOf(i, goal.Chunk.Slot, n))
            .Where(replica => replica != port.Keys.Self && (goal.Decodes || IsWanted(replica)))
            .OrderBy(sources.IsAvoided).ThenByDescending(IsWanted));
        Advance();
    }

    public void OnAnswer(ChunkMessage answer)
    {
        int replica = answer.Header.Sender;
        if ((_awaited & ChunkPort.BitOf(replica)) == 0 || answer.Header.Digest != goal.Chunk.Digest
            || (answer.Header.FirstBlock, answer.Header.Blocks) != (goal.FirstBlock, goal.Blocks))
        {
            return;
        }
        _awaited &= ~ChunkPort.BitOf(replica);
        if (answer.Header.Tag == ChunkTag.Missing)
        {
            Advance();
            return;
        }
        long tookMicros = port.Host.NowMicros - _askedMicros[replica];
        (bool hasLabel, bool isIntact) = (false, false);
        _verifying++;
        answer.Pooled.Hold();
        port.Host.Run(() =>
        {
            hasLabel = answer.HasValidLabel(port.Replicas);
            isIntact = hasLabel && answer.Chunk == goal.Chunk
                && FragmentCoding.IsIntact(answer, FragmentOf(replica), goal.FirstBlock, goal.Blocks);
        }, () =>
        {
            _verifying--;
            if (isIntact)
            {
                OnIntact(replica, answer, tookMicros);
                return;
            }
            // The label is genuine, but the agreed state describes the chunk differently: the writer is at fault.
            bool isWritersFault = hasLabel && answer.Chunk != goal.Chunk;
            answer.Release();
            if (isWritersFault)
            {
                Fail(FetchStatus.Inconsistent);
            }
            else
            {
                OnFalse(replica);
            }
        });
    }

    private int FragmentOf(int replica) =>
        goal.IsOfSeed ? goal.Fragments[0] : goal.Chunk.Shape.FragmentAt(replica, goal.Chunk.Slot, port.Replicas);

    private bool IsWanted(int replica) => goal.Fragments.Contains(FragmentOf(replica));

    private void OnIntact(int replica, ChunkMessage answer, long tookMicros)
    {
        sources.OnAnswer(replica, tookMicros);
        if (_hasEnded)
        {
            answer.Release();
            return;
        }
        _intact.Add((FragmentOf(replica), answer));
        if (_intact.Count == goal.Answers)
        {
            Complete();
        }
    }

    private void OnFalse(int replica)
    {
        sources.OnFalseAnswer(replica);
        onFalseAnswer(replica);
        // The replica may not know that its disk is damaged.
        port.Send(replica, ChunkHeader.Of(ChunkTag.Check, goal.Chunk));
        Advance();
    }

    private void Advance()
    {
        int arrived = _intact.Count + _verifying;
        while (!_hasEnded && arrived + BitOperations.PopCount(_awaited & ~_late) < goal.Answers
            && _unasked.TryDequeue(out int replica))
        {
            _askedMicros[replica] = port.Host.NowMicros;
            _awaited |= ChunkPort.BitOf(replica);
            Ask(replica, attempt: 0);
        }
        if (arrived + BitOperations.PopCount(_awaited) < goal.Answers)
        {
            Fail(FetchStatus.Missing);
        }
    }

    private void Ask(int replica, int attempt)
    {
        port.Send(replica, ChunkHeader.Of(ChunkTag.Fetch, goal.Chunk) with
        {
            FirstBlock = (ushort)goal.FirstBlock,
            Blocks = (ushort)goal.Blocks,
            Request = request,
            Targets = goal.IsOfSeed ? ChunkPort.BitOf(port.Keys.Self) : 0,
        });
        port.Host.After(Math.Max(patienceMicros, sources.TimeoutMicros << attempt), () => OnTimeout(replica, attempt));
    }

    private void OnTimeout(int replica, int attempt)
    {
        if (_hasEnded || (_awaited & ChunkPort.BitOf(replica)) == 0)
        {
            return;
        }
        _late |= ChunkPort.BitOf(replica);
        sources.OnLate(replica);
        // Only one replica holds a given fragment of a coded chunk. Give up at once, so that the caller decodes from
        // the other fragments instead.
        if (attempt == MaxRepetitions || goal is { Decodes: false, IsOfSeed: false, Chunk.DataFragments: > 1 })
        {
            Fail(FetchStatus.Unreachable);
            return;
        }
        if (_unasked.Count > 0)
        {
            port.Host.After(sources.TimeoutMicros << (attempt + 1), () => OnTimeout(replica, attempt + 1));
            Advance();
        }
        else
        {
            Ask(replica, attempt + 1);
        }
    }

    private void Complete()
    {
        _hasEnded = true;
        var data = new ChunkData(goal.Chunk.Shape, _intact, goal.FirstBlock);
        int[] lacking = [.. goal.Fragments.Except(_intact.Select(one => one.Index))];
        if (lacking.Length == 0)
        {
            ended(FetchStatus.Ok, data);
            return;
        }
        (int Index, ChunkMessage Message)[] known = [.. _intact];
        port.Host.Run(() =>
        {
            foreach (int fragment in lacking)
            {
                if (FragmentCoding.Rebuild(known, fragment) is { } rebuilt)
                {
                    _intact.Add((fragment, rebuilt));
                }
            }
        }, () =>
        {
            if (_intact.Count == known.Length + lacking.Length)
            {
                ended(FetchStatus.Ok, data);
                return;
            }
            data.Release();
            ended(FetchStatus.Inconsistent, null);
        });
    }

    private void Fail(FetchStatus status)
    {
        if (!_hasEnded)
        {
            _hasEnded = true;
            _intact.ForEach(one => one.Message.Release());
            ended(status, null);
        }
    }
}
