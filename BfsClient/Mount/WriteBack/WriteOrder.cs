using BfsClient.Mount.Async;
using BfsDrive.Protocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>
/// Orders a file's writes, so that a sequentially written file always holds a prefix of its data. Invariant: <b>no
/// write executes before an earlier one that extends the file to a smaller size.</b> The replicas may execute
/// concurrent requests in any order, so each write names the size that the earlier ones will leave. If it overtakes
/// them, the replicas refuse it, and it is sent again.
/// </summary>
/// <param name="leases">Sends the mutations, fenced by the locks on the file.</param>
internal sealed class WriteOrder(OpenInode inode, LockLeases leases)
{
    /// <summary>The operations without a result, in the order of their writes.</summary>
    private readonly List<Turn> _turns = [];

    /// <summary>
    /// A failed write that has left the file short. Later writes fail too, until the error is reported.
    /// </summary>
    private (Turn Turn, Errno Error)? _gap;

    /// <summary>A lower bound on the file's size at the replicas.</summary>
    private ulong _sizeBytes;

    /// <summary>How far the earlier operations must have got before an operation may proceed.</summary>
    internal enum Need
    {
        /// <summary>Those that extend the file are on their way.</summary>
        Sent,

        /// <summary>Those that extend the file have their results.</summary>
        Extended,

        /// <summary>All have their results.</summary>
        Done,
    }

    /// <summary>Adds an operation behind all others. The caller must call <see cref="End"/> for it.</summary>
    public Turn Begin(WriteBundle bundle)
    {
        if (_turns.Count == 0)
        {
            // Without a lease, another mount may have truncated the file.
            _sizeBytes = inode.Cached.TryGetLeased(out FileAttributes file) ? file.SizeBytes : 0;
        }
        bool appends = bundle.Pieces[0].Appends;
        Turn turn = new(appends ? 0 : bundle.End, appends);
        _turns.Add(turn);
        return turn;
    }

    public void End(Turn turn, Errno error)
    {
        _turns.Remove(turn);
        if (error == Errno.Ok)
        {
            _sizeBytes = Math.Max(_sizeBytes, turn.End);
        }
        else if (Extends(turn) && (_gap is not { } gap || gap.Turn.Follows(turn)))
        {
            _gap = (turn, error);
        }
        Wake();
    }

    /// <summary>Allows writes beyond a failed one again, because the error has been reported to a program.</summary>
    public void ForgetFailure() => _gap = null;

    public bool MustWait(Turn turn, Need need)
    {
        for (int i = 0; _turns[i] != turn; i++)
        {
            Turn earlier = _turns[i];
            bool suffices = need != Need.Done
                && (!Extends(earlier) || (need == Need.Sent && earlier.IsSent && !turn.Appends));
            if (turn.Follows(earlier) && !suffices)
            {
                return true;
            }
        }
        return false;
    }

    /// <returns>Ok, or the error of an earlier write. In that case this one must not be sent, as it would leave a
    /// hole.</returns>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<Errno> WaitAsync(Turn turn, Need need)
    {
        if (MustWait(turn, need))
        {
            var signal = Signal.Rent();
            turn.Waiter = (signal, need);
            await signal.Task;
        }
        return _gap is { } gap && turn.Follows(gap.Turn) ? gap.Error : Errno.Ok;
    }

    /// <summary>Sends a Write, a WriteParts or an Attach in its turn.</summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<Errno> SendAsync(Turn turn, WriteMutation write)
    {
        Need need = Need.Sent;
        while (true)
        {
            Errno status = await WaitAsync(turn, need);
            if (status != Errno.Ok)
            {
                return status;
            }
            write.MinSizeBytes = SizeBefore(turn);
            ValueTask<Errno> result = leases.MutateAsync(inode, write, call: null);
            turn.IsSent = true;
            if (!result.IsCompleted)
            {
                Wake();
            }
            status = await result;
            if (status == Errno.Ok)
            {
                _sizeBytes = Math.Max(_sizeBytes, write.Result.First.SizeBytes);
                return status;
            }
            // Unless an earlier write was refused too, this one has overtaken them. It would again, so it waits for
            // their results.
            need = turn.IsSent ? Need.Extended : Need.Sent;
            Retract(turn);
            if (write.MinSizeBytes == 0 || status != Errno.ERANGE)
            {
                return status;
            }
        }
    }

    private bool Extends(Turn turn) => turn.Appends || turn.End > _sizeBytes;

    /// <summary>The size that the earlier operations will leave; 0 if none extends the file.</summary>
    private ulong SizeBefore(Turn turn)
    {
        ulong size = 0;
        for (int i = 0; _turns[i] != turn; i++)
        {
            if (turn.Follows(_turns[i]) && Extends(_turns[i]))
            {
                size = Math.Max(size, _turns[i].End);
            }
        }
        return size;
    }

    /// <summary>
    /// Marks a refused operation and its followers as unsent. The followers will be refused too, and new operations
    /// must wait until all are sent again.
    /// </summary>
    private void Retract(Turn refused)
    {
        foreach (Turn turn in _turns.Skip(_turns.IndexOf(refused)))
        {
            if (turn == refused || turn.Follows(refused))
            {
                turn.IsSent = false;
            }
        }
    }

    /// <summary>One at a time, since a waiter that resumes may begin and end turns.</summary>
    private void Wake()
    {
        while (FirstReady() is { Waiter.Signal: var signal } turn)
        {
            turn.Waiter = null;
            signal.Set();
        }
    }

    private Turn? FirstReady()
    {
        foreach (Turn turn in _turns)
        {
            if (turn.Waiter is { } waiter && !MustWait(turn, waiter.Need))
            {
                return turn;
            }
        }
        return null;
    }

    /// <summary>An operation's place in the order.</summary>
    /// <param name="end">The least size that it leaves; 0 if it appends.</param>
    internal sealed class Turn(ulong end, bool appends)
    {
        public ulong End => end;

        public bool Appends => appends;

        /// <summary>It is on its way, and is expected to succeed.</summary>
        public bool IsSent { get; set; }

        public (Signal Signal, Need Need)? Waiter { get; set; }

        public bool Follows(Turn earlier) => appends || (!earlier.Appends && earlier.End < end);
    }
}
