using BfsCore.FileProtocol;

namespace BfsClient.FileSystem;

// Changes that may reach a limit: who makes them waits for their results, others need not.
internal sealed partial class KnownDrive
{
    /// <summary>More blocks than a directory needs for another name.</summary>
    private const int BlocksForName = 32;

    private QuotaBudget? _quotas;

    // What was to be foreseen last was kept from it by a limit alone.
    private bool _mayReachLimit;

    // The file that it would have given another name, which the operation does not say.
    private FileHandle _moved;

    // Changes that are sent in their turn, and have no result yet.
    private int _inTurn;

    /// <summary>
    /// Whether the owner of a file, and the limited directory that it is in, are sure to have so much room; it counts
    /// as taken in any case. Root keeps to the limits of directories only.
    /// </summary>
    private bool TryTakeRoom(in Credentials by, uint owner, ushort tree, int files, long blocks)
    {
        if (!_quotas!.AreSet)
        {
            return true;
        }
        ulong subject = FileLimits.FirstTree + tree;
        bool isSure = (by.Uid == 0 || owner == 0 || _quotas.Allows(owner, files, blocks))
            & (tree == 0 || _quotas.Allows(subject, files, blocks));
        _quotas.Take(owner, files, blocks);
        _quotas.Take(subject, files, blocks);
        _mayReachLimit |= !isSure;
        return isSure;
    }

    /// <summary>The same for another name in a directory.</summary>
    private bool TryTakeRoomForName(in Credentials by, in FileAttributes directory) =>
        TryTakeRoom(by, directory.Uid, directory.Tree, 0, BlocksForName);

    /// <summary>A change is made of which is not known here who takes how much.</summary>
    private void TakeUnforeseen(Mutation change, int mostBlocks)
    {
        _quotas!.TakeFromAll(mostBlocks + BlocksForName);
        if (change is SetAttrMutation { Attributes: { } what } && (what.Mask & SetAttrMask.Uid) != 0)
        {
            // Whoever gets a file gets all that it has.
            _quotas.Invalidate(what.Uid);
        }
    }

    /// <summary>
    /// Whether a change that is not foreseen can take its turn among those that are, as it is known which files it
    /// changes. So can what follows it in the same directories, of which nothing is known until it has its result.
    /// </summary>
    private bool MayTakeTurn(FileOp op) => _mayReachLimit
        || (_inTurn > 0 && _unforeseen == 0 && HasDelegation && op is FileOp.Create or FileOp.Mkdir or FileOp.Mknod
            or FileOp.Symlink or FileOp.Link or FileOp.SetAttr or FileOp.Write or FileOp.WriteParts);

    private async ValueTask<Errno> ChangeInTurnAsync(Mutation change, CallToken? call)
    {
        if (!_mayReachLimit)
        {
            TakeUnforeseen(change, Delegation.MaxBlocks);
        }
        long number = _changes + 1;
        UnderWay underWay = Begin(change);
        CachedInode? moved = change.Op == FileOp.Rename ? FileOf(_moved) : null;
        moved?.BeginMutation(_changes, underWay.Asked);
        _inTurn++;
        long time = _delegation!.NextTime();
        // It may be several changes, of which each has a later time.
        _delegation.NoteTime(time + FileLimits.MaxParts);
        (Errno status, bool isPromised) = await _delegation.Queue.AddAndWaitAsync(number, time, change);
        if (status == Errno.EOUTDATED)
        {
            // It came after the delegation had ended, and nobody was told yet that it was made.
            (status, isPromised) = await SendAsync(change, call);
        }
        _inTurn--;
        moved?.EndMutation(_changes, attributes: null);
        End(underWay, change, status, isPromised);
        _delegation.Use();
        return status;
    }

    private async ValueTask<QuotaEntry?> AskQuotaAsync(Credentials caller, ulong subject)
    {
        OpBuffer buffer = Rent();
        WireWriter writer = buffer.Begin(FileOp.GetQuotas, caller, FileHandle.Root);
        writer.U64(subject);
        writer.U16(1);
        byte[] body = new byte[256];
        InvokeResult result = await AskAsync(buffer.Written(writer), body, CallToken.Background);
        WireReader reader = new(body.AsSpan(0, result.BodyBytes));
        reader.U64();
        QuotaEntry next = QuotaEntry.Read(ref reader);
        return result.Status != Errno.Ok ? null : reader.Ok && next.Subject == subject ? next : default(QuotaEntry);
    }
}
