using BfsCore;
using BfsCore.State;
using BfsSim.Network;

namespace BfsSim.Nodes;

/// <summary>
/// An image, a vote log and counters in memory, for the fuzzer and for tests of the engine alone. The simulation runs
/// the host's storage code instead (<see cref="Storage.ReplicaDisk"/>).
/// </summary>
internal sealed class SimDisk
{
    private readonly SortedDictionary<long, byte[]> _pages = [];

    public MemoryVoteLog Votes { get; private set; } = new();

    public SimStableStore Counters { get; } = new();

    /// <summary>The checkpoint that the image holds; zero for the blank state.</summary>
    public SeqNum SavedCheckpoint { get; private set; }

    /// <summary>Brings the image to a checkpoint that the state holds.</summary>
    public void Save(PagedState state, SeqNum checkpoint)
    {
        state.BeginSave(checkpoint);
        for (long page = state.Saving.Next(0); page >= 0; page = state.Saving.Next(page + 1))
        {
            _pages[page] = state.PageAt(checkpoint, page).ToArray();
        }
        SavedCheckpoint = checkpoint;
        state.EndSave(saved: true);
    }

    /// <summary>The memory of a process that starts from the image.</summary>
    public PagedState Load(long sizeBytes)
    {
        var state = new PagedState(sizeBytes);
        if (SavedCheckpoint.Value > 0)
        {
            foreach ((long page, byte[] content) in _pages)
            {
                state.Reserve(page + 1);
                state.InstallPage(page, content, PartitionTree.PageDigest(content));
            }
            state.TakeCheckpoint(SavedCheckpoint);
            state.DiscardBefore(SavedCheckpoint);
            state.BeginSave(SavedCheckpoint);
            state.EndSave(saved: true);
        }
        return state;
    }

    /// <summary>Everything is gone but the counters, which are kept with the key.</summary>
    public void LoseAll()
    {
        _pages.Clear();
        SavedCheckpoint = default;
        Votes = new MemoryVoteLog();
    }
}
