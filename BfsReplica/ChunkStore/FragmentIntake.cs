using BfsCore.Messages;
using BfsCore.Net.Datagrams;
using BfsDrive.Chunks;
using BfsDrive.Chunks.Fragments;

namespace BfsReplica.ChunkStore;

/// <summary>
/// Handles STORE: forwards the fragments of a whole chunk, stores this replica's own, and sends receipts.
/// </summary>
internal sealed class FragmentIntake(ChunkPort port, IAgreedSlots slots, FragmentWriter writer, SenderBudget budget)
{
    /// <summary>
    /// How long a fragment may wait for this replica to execute its reservation, and the first interval of polling.
    /// </summary>
    private const long PatienceMicros = 1_000_000, FirstPollMicros = 1_000;

    /// <param name="message">Already authenticated.</param>
    public void OnStore(ChunkMessage message)
    {
        if (!message.HasValidLabel(port.Replicas) || !message.IsOfWriter(port.Keys))
        {
            return;
        }
        (int sender, ulong targets) = (message.Header.Sender, message.Header.Targets & port.All);
        ChunkShape shape = message.Label.Shape;
        bool isWhole = message.Header.Targets != 0;
        int bodyBytes = isWhole ? shape.Blocks * ChunkShape.BlockBytes : shape.FragmentBytes;
        int cost = PooledMessage.CostOf(message.Pooled.Length);
        // Forward a chunk only if it comes from its writer, so that no chunk can circulate among the replicas.
        if (message.Body.Length != bodyBytes || (isWhole && sender != message.Label.Client)
            || !budget.TryTake(sender, cost))
        {
            return;
        }
        message.Pooled.Hold();
        Admit(message, isWhole ? targets : null, () => budget.Return(sender, cost), waitedMicros: 0);
    }

    /// <summary>The receivers verify their fragments, so this replica hashes only its own.</summary>
    private void Relay(ChunkMessage whole, ulong targets, Action ended)
    {
        ChunkMessage[] fragments = [];
        whole.Header.Targets = 0;
        port.Host.Run(() => fragments = FragmentCoding.Split(whole, port.Replicas), () =>
        {
            port.SendFragments(targets & ~ChunkPort.BitOf(port.Keys.Self), fragments);
            ChunkMessage own = new(port.FragmentFor(port.Keys.Self, fragments).Pooled.Hold());
            Admit(own, targets: null, ended, waitedMicros: 0);
            whole.Release();
            Array.ForEach(fragments, fragment => fragment.Release());
        });
    }

    /// <summary>
    /// Stores a fragment, or forwards a whole chunk, once the agreed state admits it. Forwarding waits for that too,
    /// because the receivers charge the forwarded fragments to this replica's <see cref="SenderBudget"/>.
    /// </summary>
    /// <param name="targets">
    /// For a whole chunk, the replicas that are to get fragments; null for a single fragment.
    /// </param>
    private void Admit(ChunkMessage message, ulong? targets, Action ended, long waitedMicros)
    {
        (ChunkId chunk, ChunkLabel label) = (message.Chunk, message.Label);
        SlotState? state = slots.Read(chunk.Slot, 1)?[0];
        if (state is { } known && Admits(known, label, chunk))
        {
            if (targets is { } others)
            {
                Relay(message, others, ended);
            }
            else
            {
                writer.Write(message, known, Answer);
            }
            return;
        }
        if (state is not null && waitedMicros < PatienceMicros && slots.NowNanos < label.ReservedNanos)
        {
            long pause = Math.Max(FirstPollMicros, waitedMicros / 2);
            port.Host.After(pause, () => Admit(message, targets, ended, waitedMicros + pause));
            return;
        }
        message.Release();
        Answer(WriteResult.Refused);

        void Answer(WriteResult result)
        {
            ended();
            // Do not refuse a corrupt fragment: a faulty forwarder may have changed it, and silence makes the writer
            // send it again.
            if (result != WriteResult.Corrupt)
            {
                port.Send(label.Client,
                    ChunkHeader.Of(result == WriteResult.Durable ? ChunkTag.Stored : ChunkTag.Refused, chunk));
            }
        }
    }

    /// <summary>
    /// Also admits the fragment of an attached chunk, because it may reach the slowest replica after the Attach.
    /// </summary>
    private static bool Admits(in SlotState state, in ChunkLabel label, in ChunkId chunk) =>
        state.ReservedNanos == label.ReservedNanos && state.Use switch
        {
            SlotUse.Reserved => state.Client.Value == label.Client && state.Chunk.DataFragments == chunk.DataFragments,
            SlotUse.Attached => state.Chunk == chunk,
            _ => false,
        };
}
