using BfsCore.Chunks;
using Microsoft.Extensions.Logging;

namespace BfsCore.Hosting.Chunks;

/// <summary>Checks slots against the disk itself, where a survey believes the index.</summary>
internal sealed class FragmentAudit(ChunkPort port, IAgreedSlots slots, FragmentFiles files, FragmentIndex index,
    FragmentWriter writer, SlotSurvey survey, ILogger logger)
{
    /// <summary>Any reader can ask for checks, so only so many run at once.</summary>
    private const int MaxHints = 4;

    /// <summary>A failing disk must not fill the log.</summary>
    private const int MaxLogged = 100;

    private readonly HashSet<uint> _hinted = [];

    /// <summary>Listed fragments that were found damaged or missing since the start.</summary>
    public long Damaged { get; private set; }

    /// <summary>Is told the slot of each of those.</summary>
    public Action<uint>? DamageFound { get; set; }

    /// <summary>A reader has found no fragment of a chunk here, or a wrong one.</summary>
    public void OnHint(ChunkHeader hint)
    {
        if (_hinted.Count < MaxHints && slots.Read(hint.Slot, 1)?[0] is { Use: SlotUse.Attached } state
            && state.Chunk.Digest == hint.Digest && _hinted.Add(hint.Slot))
        {
            Check(hint.Slot, state, () => _hinted.Remove(hint.Slot));
        }
    }

    /// <summary>Has a damaged fragment repaired.</summary>
    /// <param name="state">Of the slot, now.</param>
    public void Check(uint slot, SlotState state, Action ended)
    {
        (int dataFragments, bool isDamaged) = (state.Chunk.DataFragments, false);
        writer.Run(() =>
        {
            isDamaged = state.Use == SlotUse.Attached && index.Read(dataFragments, slot, 1)[0] == IndexEntry.Of(state)
                && !files.IsIntact(state.Chunk, port.Keys.Self) && !IsMisdescribed(state);
            // The survey may have found it first.
            if (isDamaged && !index.Replace(dataFragments, slot, IndexEntry.Of(state), IndexEntry.Unverified))
            {
                isDamaged = false;
            }
        }, _ =>
        {
            if (isDamaged)
            {
                OnDamaged(slot, state);
            }
            ended();
        });
    }

    /// <summary>The survey has not found a listed fragment. That is no damage if the entry was outdated.</summary>
    public void OnUnlisted(uint slot, IndexEntry entry)
    {
        if (slots.Read(slot, 1)?[0] is { Use: SlotUse.Attached } state && IndexEntry.Of(state) == entry)
        {
            OnDamaged(slot, state);
        }
    }

    /// <summary>Whether the listed fragment is there, and its writer has attached another digest.</summary>
    private bool IsMisdescribed(in SlotState state) =>
        files.ChunkIn(state.Chunk.Slot, state.Chunk.DataFragments) is { Exists: true } stored && stored != state.Chunk
        && IndexEntry.Of(state.ReservedNanos, stored) == IndexEntry.Of(state);

    private void OnDamaged(uint slot, in SlotState state)
    {
        survey.NoteChange(slot);
        // The chunk may have been freed and dropped meanwhile.
        if (slots.Read(slot, 1)?[0].Chunk != state.Chunk)
        {
            return;
        }
        DamageFound?.Invoke(slot);
        if (++Damaged <= MaxLogged)
        {
            logger.LogWarning("the fragment in slot {Slot} is damaged, and is rebuilt from the other replicas", slot);
        }
    }
}
