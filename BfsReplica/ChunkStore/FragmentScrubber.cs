using BfsCore.Host;
using BfsDrive.Chunks;

namespace BfsReplica.ChunkStore;

/// <summary>
/// The chunk store's part of a scrubbing pass. Like the image's part, it measures work in pages: one for each slot,
/// plus the pages of the slot's fragment.
/// </summary>
internal sealed class FragmentScrubber(IAgreedSlots slots, SlotSurvey survey, FragmentAudit audit) : IFragmentScrubber
{
    /// <summary>An estimate, which omits the one page for each slot.</summary>
    public long PagesInPass => survey.Totals.DiskBytes / ChunkShape.BlockBytes;

    /// <summary>Counts the STOREs and FETCHes received.</summary>
    public long UserMessages { get; set; }

    public bool HasSlotsFrom(uint slot) => slot < slots.EndSlot;

    public void Check(uint first, int pages, Action<uint, int> ended)
    {
        CheckFrom(first, done: 0);

        void CheckFrom(uint slot, int done)
        {
            if (done >= pages || !HasSlotsFrom(slot) || slots.Read(slot, 1) is not [var state])
            {
                ended(slot, done);
                return;
            }
            if (slot % SlotSurvey.GroupSlots == 0)
            {
                survey.SearchAgain(slot);
            }
            int diskBytes = state.Use == SlotUse.Attached ? state.Chunk.Shape.DiskBytes : 0;
            audit.Check(slot, state, () => CheckFrom(slot + 1, done + 1 + (diskBytes / ChunkShape.BlockBytes)));
        }
    }
}
