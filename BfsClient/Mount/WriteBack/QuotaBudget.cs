using BfsClient.Mount.Async;
using BfsClient.Mount.Rpc;
using BfsCore;
using BfsDrive.Protocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>
/// A lower bound on what quotas leave to each user and directory tree while this mount has the delegation. Mutations
/// within the bound can be predicted; those close to a quota wait for the replicas.
/// </summary>
/// <param name="self">The credentials with which quotas are read.</param>
/// <param name="nowMicros">A monotonic clock.</param>
/// <param name="rights">What the replicas let this client do; null if that is everything.</param>
internal sealed class QuotaBudget(OrderedRpc rpc, Credentials self, Func<long> nowMicros, ClientInfo? rights)
{
    /// <summary>More blocks than a directory needs for another name.</summary>
    public const int BlocksForName = 32;

    private const int BlockBytes = 4096;

    /// <summary>The minimum time between two reads of a subject's quota.</summary>
    private const long RefreshMicros = 100_000;

    private const long Unlimited = long.MaxValue / 4;

    private readonly Dictionary<ulong, Budget> _budgets = [];
    private readonly Queue<(ulong Subject, Budget Budget)> _toRefresh = new();
    private readonly BackgroundWork _work = new();
    private bool _areShared;

    public bool AreSet { get; private set; }

    /// <summary>Quotas are shared with other mounts, so a change of a file's owner cannot be predicted.</summary>
    public bool AreShared => AreSet && _areShared;

    /// <summary>A delegation begins.</summary>
    /// <param name="areShared">A budget is a share that the replicas set aside.</param>
    public void Reset(bool areSet, bool areShared)
    {
        (AreSet, _areShared) = (areSet, areShared);
        _budgets.Clear();
    }

    /// <summary>
    /// Charges a file's owner and tree, even if it returns false. Root is subject only to tree quotas.
    /// </summary>
    /// <remarks>
    /// If quotas are shared, root is checked against the owner's too, since other mounts rely on their shares.
    /// </remarks>
    /// <param name="isContested">A mutation is in flight that is charged only when it ends.</param>
    /// <returns>Whether both are certain to stay within their quotas.</returns>
    public bool TryTake(in Credentials cred, uint owner, ushort tree, int files, long blocks, bool isContested)
    {
        if (!AreSet)
        {
            return true;
        }
        ulong subject = FileLimits.FirstTree + tree;
        // A confined client is not told the quotas of other users.
        bool fitsOwner = (cred.Uid == 0 && !_areShared) || owner == 0
            || ((rights is not { IsConfined: true } || rights.MayActAs(owner))
                && Allows(owner, files, blocks, isContested));
        bool fits = fitsOwner & (tree == 0 || Allows(subject, files, blocks, isContested));
        _budgets.GetValueOrDefault(owner)?.Take(files, blocks);
        _budgets.GetValueOrDefault(subject)?.Take(files, blocks);
        return fits;
    }

    /// <summary>Charges every subject, for a mutation whose cost and payer are not known here.</summary>
    public void TakeUnpredicted(Mutation mutation, int maxBlocks)
    {
        foreach (Budget budget in _budgets.Values)
        {
            budget.Take(files: 1, maxBlocks + BlocksForName);
        }
        if (mutation is SetAttrMutation { Attributes: var set } && (set.Mask & SetAttrMask.Uid) != 0)
        {
            Invalidate(set.Uid);
        }
    }

    /// <summary>The subject is charged an unknown amount, as when it is given a file.</summary>
    public void Invalidate(ulong subject) => _budgets.Remove(subject);

    /// <summary>
    /// Reads the quotas whose budgets run low. Every mutation that was charged must be queued or sent by now, as the
    /// reply replaces its charge.
    /// </summary>
    public void Refresh()
    {
        while (_toRefresh.TryDequeue(out (ulong Subject, Budget Budget) next))
        {
            _work.Start(RefreshAsync(next.Subject, next.Budget));
        }
    }

    /// <param name="share">Null unless the quota is shared.</param>
    private static long Remaining(ulong limit, ulong used, uint? share) =>
        limit == 0 ? Unlimited : share ?? ((long)limit - (long)used);

    private bool Allows(ulong subject, int files, long blocks, bool isContested)
    {
        if (!_budgets.TryGetValue(subject, out Budget? budget))
        {
            _budgets.Add(subject, budget = new Budget());
        }
        bool allows = (files == 0 || budget.Files >= files) && (blocks == 0 || budget.Blocks >= blocks);
        if ((!allows || budget.Files < budget.LowFiles || budget.Blocks < budget.LowBlocks) && !budget.IsRefreshing
            && nowMicros() >= budget.NotBeforeMicros)
        {
            budget.IsRefreshing = true;
            _toRefresh.Enqueue((subject, budget));
        }
        return allows && !(isContested && Math.Min(budget.Files, budget.Blocks) < Unlimited / 2);
    }

    private async ValueTask RefreshAsync(ulong subject, Budget budget)
    {
        (budget.TakenFiles, budget.TakenBlocks) = (0, 0);
        QuotaEntry? reply = await FetchAsync(subject);
        bool isLimited = (reply?.MostFiles | reply?.MostBytes) > 0;
        (uint Files, uint Blocks)? share = _areShared && isLimited ? await TakeShareAsync(subject) : null;
        (budget.IsRefreshing, budget.NotBeforeMicros) = (false, nowMicros() + RefreshMicros);
        if (reply is { } quota)
        {
            long files = Remaining(quota.MostFiles, quota.Files, share?.Files);
            long blocks = Remaining(quota.MostBytes / BlockBytes, quota.Bytes / BlockBytes, share?.Blocks);
            (budget.LowFiles, budget.LowBlocks) = (files / 2, blocks / 2);
            if (_areShared && share is null or (0, 0))
            {
                budget.NotBeforeMicros = long.MaxValue;
            }
            // Charges since the request count twice if the reply includes them, which errs on the safe side.
            (budget.Files, budget.Blocks) = (files - budget.TakenFiles, blocks - budget.TakenBlocks);
        }
    }

    /// <returns>Zeros if the replicas refuse.</returns>
    private async ValueTask<(uint Files, uint Blocks)> TakeShareAsync(ulong subject)
    {
        OpBuffer buffer = rpc.Rent();
        WireWriter writer = buffer.Begin(FileOp.ShareQuota, self);
        writer.U64(subject);
        byte[] body = new byte[2 * sizeof(uint)];
        Errno status = await rpc.ControlAsync(buffer.Written(writer), Delivery.Background | Delivery.NoRecall, body);
        WireReader reader = new(body);
        return status == Errno.Ok ? (reader.U32(), reader.U32()) : default;
    }

    private async ValueTask<QuotaEntry?> FetchAsync(ulong subject)
    {
        OpBuffer buffer = rpc.Rent();
        WireWriter writer = buffer.Begin(FileOp.GetQuotas, self, FileHandle.Root);
        writer.U64(subject);
        writer.U16(1);
        byte[] body = new byte[256];
        InvokeResult result = await rpc.ReadAsync(buffer.Written(writer), body, call: null, Delivery.Background);
        WireReader reader = new(body.AsSpan(0, result.BodyBytes));
        reader.U64();
        QuotaEntry next = QuotaEntry.Read(ref reader);
        QuotaEntry found = reader.Ok && next.Subject == subject ? next : default;
        return result.Status == Errno.Ok ? found : null;
    }

    /// <summary>What is left to a subject, and what it has taken since its quota was requested.</summary>
    private sealed class Budget
    {
        public long Blocks { get; set; }
        public long Files { get; set; }
        public long TakenBlocks { get; set; }
        public long TakenFiles { get; set; }

        /// <summary>Low water marks: below them the quota is read again, as files may have been removed.</summary>
        public long LowBlocks { get; set; }
        public long LowFiles { get; set; }
        public bool IsRefreshing { get; set; }
        public long NotBeforeMicros { get; set; } = long.MinValue;

        public void Take(int files, long blocks)
        {
            (Files, Blocks) = (Files - files, Blocks - blocks);
            (TakenFiles, TakenBlocks) = (TakenFiles + files, TakenBlocks + blocks);
        }
    }
}
