using BfsCore;
using BfsCore.Engine.Core;
using BfsCore.Messages;

namespace BfsSim.Combined;

/// <summary>
/// What trusted replicas claim about disks, whether or not anybody relies on it (docs/internals/durability.md, "What is
/// on the disks"). A replica calls a request safe in a view only if 2f others have claimed its batch in that view, and
/// its VIEW-CHANGE names every batch that it has claimed itself.
/// </summary>
internal sealed class ClaimChecker(ClusterConfig config, Machine[] machines)
{
    /// <summary>The highest ON-DISK of each replica in each view.</summary>
    private readonly Dictionary<(int Replica, View View), SeqNum> _claims = [];

    /// <summary>Per replica, how much of its history it has claimed, and the last view that it left for.</summary>
    private readonly (SeqNum Claimed, View Left)[] _own = new (SeqNum, View)[machines.Length];
    private readonly Dictionary<(ClientId Client, int Slot, ulong Session, ulong Timestamp), int> _durable = [];
    private readonly Dictionary<(ClientId Client, int Number), HashSet<LedgerEntry>> _executions = [];

    /// <summary>One bit for each replica that has lied, and so may have claimed anything.</summary>
    private ulong _liars;

    public void Executed(LedgerEntry entry)
    {
        _executions.TryAdd((entry.Client, entry.Number), new(ReferenceEqualityComparer.Instance));
        _executions[(entry.Client, entry.Number)].Add(entry);
    }

    /// <summary>A message arrives.</summary>
    public void Heard(int from, byte[] message)
    {
        if (from < machines.Length)
        {
            _liars |= machines[from].Has(Flaws.Lies) ? 1UL << from : 0;
        }
        else if (Is(MessageTag.Request, message) && Request.TryParse(message, config.Format, out Request request)
            && request.Durable && request.Operation.Length >= sizeof(int))
        {
            _durable[(request.Client, request.Slot, request.Session, request.Timestamp)] =
                BitConverter.ToInt32(request.Operation[^sizeof(int)..]);
        }
    }

    /// <summary>A replica that does not lie sends a message.</summary>
    public void Said(int replica, byte[] message)
    {
        Machine machine = machines[replica];
        ref SeqNum claimed = ref _own[replica].Claimed;
        claimed = new SeqNum(Math.Min(claimed.Value, machine.Replica.LastCommitted.Value));
        if (Is(MessageTag.OnDisk, message) && Vote.TryParse(message, MessageTag.OnDisk, config.Format, out Vote claim))
        {
            SeqNum before = _claims.GetValueOrDefault((replica, claim.View));
            _claims[(replica, claim.View)] = claim.Seq > before ? claim.Seq : before;
            claimed = claim.Seq;
        }
        else if (machine.IsTrusted && Is(MessageTag.Reply, message)
            && Reply.TryParse(message, config.Format, out Reply reply))
        {
            CheckReply(machine, reply);
        }
        else if (Is(MessageTag.ViewChange, message)
            && ViewChange.TryParse(message, config, out ViewChange viewChange))
        {
            CheckViewChange(machine, viewChange);
        }
    }

    private void CheckReply(Machine machine, in Reply reply)
    {
        // The ledger lacks a refusal's batch. An entry of that request is one that a power failure has undone.
        bool isRefusal = reply.HasResult && reply.Result.IsEmpty;
        if (isRefusal || (reply.Flags & ~ReplyFlags.DigestOnly) != ReplyFlags.None
            || !_durable.TryGetValue((reply.Client, reply.Slot, reply.Session, reply.Timestamp), out int number)
            || !_executions.TryGetValue((reply.Client, number), out HashSet<LedgerEntry>? entries))
        {
            return;
        }
        View view = reply.View;
        SeqNum seq = entries.SelectMany(entry => entry.Batches).Select(batch => batch.Seq).DefaultIfEmpty().Min();
        int others = machines.Count(m => m != machine
            && ((_liars >> m.Address & 1) != 0 || _claims.GetValueOrDefault((m.Address, view)) >= seq));
        SimulationException.Require(others + 1 >= config.Quorum,
            $"replica {machine.Address} calls {seq} safe in {view}, where only {others} others have claimed it");
    }

    private void CheckViewChange(Machine machine, in ViewChange message)
    {
        ref (SeqNum Claimed, View Left) own = ref _own[machine.Address];
        if (message.Replica.Value != machine.Address || message.View <= own.Left)
        {
            return;
        }
        own.Left = message.View;
        if (!machine.IsTrusted || machine.Replica.ViewActive || config.Format.Signed)
        {
            return;
        }
        HashSet<SeqNum> named = [];
        var facts = ViewChangeFacts.From(message);
        named.UnionWith((config.Tolerates == FaultModel.Crashes ? facts.Prepared : facts.PrePrepared)
            .Select(batch => batch.Seq));
        for (SeqNum seq = message.StableCheckpoint.Next; seq <= own.Claimed; seq = seq.Next)
        {
            SimulationException.Require(named.Contains(seq),
                $"replica {machine.Address} has claimed {seq} and leaves for {own.Left} without naming it");
        }
    }

    private static bool Is(MessageTag tag, byte[] message) =>
        MessageHeader.TryReadTag(message, out MessageTag found) && found == tag;
}
