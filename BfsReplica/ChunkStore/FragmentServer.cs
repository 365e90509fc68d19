using BfsCore.Messages;
using BfsDrive.Chunks;
using BfsDrive.Chunks.Fragments;

namespace BfsReplica.ChunkStore;

/// <summary>
/// Answers FETCH. Knowing the chunk's digest is the asker's proof that it may read. The asker verifies the data, so the
/// server hashes only seeds and unlisted fragments. A crash or a full disk may have torn those, and serving them would
/// get a correct replica accused.
/// </summary>
internal sealed class FragmentServer(ChunkPort port, IAgreedSlots slots, FragmentFiles files, FragmentIndex index,
    FragmentWriter writer, SenderBudget budget)
{
    /// <summary>Called for each FETCH that found no fragment.</summary>
    public Action<ChunkHeader>? Lacked { get; set; }

    /// <summary>Null unless this cluster continues an earlier one.</summary>
    public FragmentSeeds? Seeds { get; set; }

    /// <param name="fetch">Already authenticated.</param>
    public void OnFetch(ChunkHeader fetch)
    {
        int cost = Math.Min((fetch.Blocks + 3) * ChunkShape.BlockBytes, ChunkId.MaxBytes);
        if (fetch.DataFragments < 1 || fetch.DataFragments > port.Replicas || !budget.TryTake(fetch.Sender, cost))
        {
            return;
        }
        ChunkMessage? answer = null;
        SlotState state = slots.Read(fetch.Slot, 1)?[0] ?? default;
        writer.Run(() => answer = Read(fetch, state), _ =>
        {
            budget.Return(fetch.Sender, cost);
            if (answer is { } blocks)
            {
                port.Send(fetch.Sender, blocks);
                blocks.Release();
                return;
            }
            port.Send(fetch.Sender, fetch with { Tag = ChunkTag.Missing });
            if (fetch.Targets == 0)
            {
                Lacked?.Invoke(fetch);
            }
        });
    }

    /// <summary>Runs on a worker thread.</summary>
    private ChunkMessage? Read(in ChunkHeader fetch, in SlotState state)
    {
        if (fetch.Targets != 0)
        {
            return fetch.Sender < port.Replicas ? ReadSeed(fetch) : null;
        }
        // A listed fragment is whole: it was synced, and eviction, which alone drops fragments that the state still
        // names, unlists them first.
        bool isWhole = state.Use == SlotUse.Attached && state.Chunk.Digest == fetch.Digest
            && index.Read(fetch.DataFragments, fetch.Slot, 1)[0] == IndexEntry.Of(state);
        if (files.Read(fetch) is not { } answer)
        {
            return null;
        }
        return isWhole ? answer : IfIntact(answer, fetch, port.Keys.Self);
    }

    private ChunkMessage? ReadSeed(in ChunkHeader fetch) =>
        Seeds?.Read(fetch) is { } answer ? IfIntact(answer, fetch, fetch.Sender) : null;

    private ChunkMessage? IfIntact(ChunkMessage answer, in ChunkHeader fetch, int keeper)
    {
        int fragment = answer.Label.Shape.FragmentAt(keeper, fetch.Slot, port.Replicas);
        if (FragmentCoding.IsIntact(answer, fragment, fetch.FirstBlock, fetch.Blocks))
        {
            return answer;
        }
        answer.Release();
        return null;
    }
}
