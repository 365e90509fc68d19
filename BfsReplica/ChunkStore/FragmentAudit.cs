using BfsDrive.Chunks;
using BfsDrive.Chunks.Fragments;
using Microsoft.Extensions.Logging;

namespace BfsReplica.ChunkStore;

/// <summary>
/// Finds damaged fragments by reading and hashing them. <see cref="SlotSurvey"/> mostly trusts the index.
/// </summary>
internal sealed class FragmentAudit(ChunkPort port, IAgreedSlots slots, FragmentFiles files, FragmentIndex index,
    FragmentWriter writer, SlotSurvey survey, ILogger logger)
{
    /// <summary>Any reader can ask for a check, so this limits how many of those run at once.</summary>
    private const int MaxHints = 4;

    /// <summary>A failing disk must not fill the log.</summary>
    private const int MaxLogged = 100;

    private readonly HashSet<uint> _hinted = [];

    /// <summary>Listed fragments that were found damaged or missing since the start.</summary>
    public long Damaged { get; private set; }

    /// <summary>Called with the slot of each fragment that <see cref="Damaged"/> counts.</summary>
    public Action<uint>? DamageFound { get; set; }

    /// <summary>Checks a slot because a reader got no fragment, or a wrong one, from this replica.</summary>
    public void OnHint(ChunkHeader hint)
    {
        if (_hinted.Count < MaxHints && slots.Read(hint.Slot, 1)?[0] is { Use: SlotUse.Attached } state
            && state.Chunk.Digest == hint.Digest && _hinted.Add(hint.Slot))
        {
            Check(hint.Slot, state, () => _hinted.Remove(hint.Slot));
        }
    }

    /// <summary>Verifies a slot's listed fragment. A damaged one is unlisted, so that repair rebuilds it.</summary>
    /// <param name="state">The slot's current state.</param>
    public void Check(uint slot, SlotState state, Action ended)
    {
        (int dataFragments, bool isDamaged) = (state.Chunk.DataFragments, false);
        writer.Run(() =>
        {
            isDamaged = state.Use == SlotUse.Attached && index.Read(dataFragments, slot, 1)[0] == IndexEntry.Of(state)
                && !files.IsIntact(state.Chunk, port.Keys.Self) && !IsMisdescribed(state);
            // If the entry has changed, the survey may have found the damage first. Do not count it twice.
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

    /// <summary>
    /// The survey has unlisted a fragment that was not on the disk. That counts as damage only if the entry was for the
    /// chunk that is attached now.
    /// </summary>
    public void OnUnlisted(uint slot, IndexEntry entry)
    {
        if (slots.Read(slot, 1)?[0] is { Use: SlotUse.Attached } state && IndexEntry.Of(state) == entry)
        {
            OnDamaged(slot, state);
        }
    }

    /// <summary>
    /// True if the slot has the listed fragment, but its writer attached a different digest that starts with the same
    /// bytes. That is the writer's fault, not damage.
    /// </summary>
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
