using BfsCore;
using BfsCore.Messages;
using BfsCore.State;

namespace BfsTests.Replication.Liars;

/// <summary>
/// What somebody has read once stays: no later read says what was there before (linearizability, §2.1). The danger is a
/// value that comes back. A register is 1, then 2, then 1 again. Of the replicas
///
///     0 has executed all of it, and is slow when the second read comes
///     1 voted for all of it, but has not seen yet that the 2 committed
///     2 is behind: it is still at the first 1, later at the 2
///     3 is faulty, and says again what once was right
///
/// Then 0, 2 and 3 say 1, each of a committed state; and later 1, 2 and 3 could say 2.
/// </summary>
public sealed class ReadOrderTests : IDisposable
{
    private const byte Register = 5;

    /// <summary>The batches that write 2, and 1 again.</summary>
    private const long Two = 2, OneAgain = 3;

    private const int Slow = 0, Voter = 1, Behind = 2, Liar = 3;

    private readonly InMemoryCluster _cluster =
        new InMemoryCluster(clients: 3, service: _ => new RegisterService()).Start();
    private readonly List<(int To, int From, byte[] Message)> _late = [];
    private readonly HashSet<byte[]> _lies = [];

    // What the voter has said of the register since the second read came, and in which state.
    private readonly List<(byte Value, long State)> _saidByVoter = [];

    public void Dispose() => _cluster.Dispose();

    /// <param name="another">The second read is another client's, which may have heard from the first.</param>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void No_read_returns_the_old_value_after_one_has_returned_the_new(bool another)
    {
        WriteOneTwoOne();
        Assert.Equal([1], _cluster.Invoke(RegisterService.Read(Register), readOnly: true)!);
        LetBehindLearn(Two);

        int reader = another ? 2 : 0;
        _cluster.Filter = (to, from, message) => DuringSecondRead(reader, to, from, message);
        long tag = _cluster.Results[reader].NextTag++;
        Assert.True(_cluster.Clients[reader].TryInvoke(RegisterService.Read(Register), readOnly: true, tag));
        _cluster.Pass(300_000, 1_000);
        _cluster.Filter = (_, _, _) => true;
        _cluster.Pass(3_000_000);
        Assert.Equal([1], _cluster.Results[reader].Completed[tag]);
        // The rule behind it: it voted for the 1, so somebody may have read that.
        Assert.All(_saidByVoter,
            said => Assert.True(said.State is 0 or >= OneAgain, $"{said.Value} in state {said.State}"));
    }

    private void WriteOneTwoOne()
    {
        Assert.NotNull(_cluster.Invoke(RegisterService.Write(Register, 1)));
        _cluster.Pass(20_000);
        _cluster.Filter = (to, from, message) =>
        {
            if (to == Behind && from < 4)
            {
                return false;
            }
            bool saysCommitted = message.Tag() is MessageTag.Commit or MessageTag.Committed;
            if (to == Voter && saysCommitted && SeqOf(message) == Two)
            {
                _late.Add((to, from, message));
                return false;
            }
            return true;
        };
        Assert.Equal([2], _cluster.Invoke(RegisterService.Write(Register, 2))!);
        // Too few have executed this one to say that it is done.
        Assert.Null(_cluster.Invoke(RegisterService.Write(Register, 1), client: 1));
        _cluster.Pass(10_000, 1_000);
        Assert.Equal([3, 1, 1], _cluster.Replicas.Take(3).Select(r => r.LastCommitted.Value));
    }

    private void LetBehindLearn(long last)
    {
        Func<int, int, byte[], bool> before = _cluster.Filter;
        _cluster.Filter = (to, from, message) => to == Behind ? SeqOf(message) <= last : before(to, from, message);
        for (int i = 0; i < 300 && _cluster.Replicas[Behind].LastCommitted.Value < last; i++)
        {
            _cluster.Pass(1_000, 1_000);
        }
        Assert.Equal(last, _cluster.Replicas[Behind].LastCommitted.Value);
    }

    private bool DuringSecondRead(int reader, int to, int from, byte[] message)
    {
        int client = Limits.FirstClientId + reader;
        MessageFormat format = _cluster.Config.Format;
        if (from == client && Request.TryParse(message, format, out Request request) && request.ReadOnly)
        {
            if (to == Liar)
            {
                Lie(reader, request);
            }
            else if (to == Voter)
            {
                // The read is here; now comes what shows that the 2 committed.
                _late.ForEach(m => _cluster.Inject(m.To, m.From, m.Message));
                _late.Clear();
            }
        }
        if (to == client && from == Voter && Reply.TryParse(message, format, out Reply reply) && reply.HasResult)
        {
            _saidByVoter.Add((reply.Result[0], reply.State.Value));
        }
        return (from != Slow || to != client) && (from != Liar || to != client || _lies.Contains(message))
            && (to != Behind || SeqOf(message) <= Two);
    }

    /// <summary>The faulty replica says under its own key what was right when the register was 2.</summary>
    private void Lie(int reader, in Request request)
    {
        MessageFormat format = _cluster.Config.Format;
        byte[] result = [2];
        byte[] reply = new byte[Reply.HeaderBytes + 64];
        int size = Reply.Write(reply, format, ReplyFlags.None, _cluster.Replicas[Liar].View, request.Session,
            request.Timestamp, request.Client, request.Slot, new ReplicaId(Liar), ContentDigest.Of(result),
            new SeqNum(Two), result);
        reply = reply[..size];
        Assert.True(_cluster.Replicas[Liar].Keys.AuthenticateToClient(reader, reply.AsSpan(0, Reply.HeaderBytes),
            reply.AsSpan(size - format.ReplyProofBytes)));
        _lies.Add(reply);
        _cluster.Inject(Limits.FirstClientId + reader, Liar, reply);
    }

    /// <summary>The batch that a message between replicas is about; zero for others.</summary>
    private long SeqOf(byte[] message)
    {
        MessageFormat format = _cluster.Config.Format;
        return message.Tag() switch
        {
            MessageTag.PrePrepare when PrePrepare.TryParse(message, format, out PrePrepare batch) => batch.Seq.Value,
            MessageTag.Batch when BatchMessage.TryParse(message, out SeqNum seq, out _) => seq.Value,
            MessageTag.Prepare or MessageTag.Commit or MessageTag.Committed
                when Vote.TryParse(message, message.Tag(), format, out Vote vote) => vote.Seq.Value,
            _ => 0,
        };
    }
}
