using BfsCore;
using BfsCore.State;

namespace BfsTestKit.Determinism;

/// <summary>
/// Executes operations one after the other, each by an instance that has executed all before it, by one that was made
/// just now and knows the state only, and by the first again after a rollback. Results and states must be the same.
/// A step of the service's chores, if it has any, is checked in the same way.
/// </summary>
internal sealed class Replay(Func<IService> create, Func<Random, byte[]> operation, ServiceTestOptions options)
{
    private const int Clients = 3;
    private const long StartNanos = 1_700_000_000_000_000_000;
    private const long StepNanos = 1_234_567;
    private const int ReopenPeriod = 8;
    private const string Newcomer = "an instance that was made just now on the same state";

    private readonly Random _random = new((int)options.FirstSeed);
    private readonly byte[] _result = new byte[Limits.MaxResultBytes];
    private readonly ClientInfo[] _clients = [.. Enumerable.Range(0, Clients)
        .Select(i => new ClientInfo(new ClientId(Limits.FirstClientId + i), $"client{i}", default, false, []))];
    private byte[] _operation = [];
    private bool _isChore;

    public void Run()
    {
        using var state = new PagedState(options.StateBytes);
        using var other = new PagedState(options.StateBytes);
        IService service = Open(state);
        _ = Open(other);
        Require(Digest(state, 1) == Digest(other, 1), "two instances that open a blank state write different things");
        int step = 0;
        for (int i = 0; i < options.Operations; i++)
        {
            (_operation, _isChore) = (NextOperation(), false);
            ExecutionContext context = ContextOf(_clients[_random.Next(Clients)].Id, ++step);
            Check(service, state, Open(other), other, context, step);
            if (service.SpaceUsed is not null && HasChores(service, Open(other)))
            {
                (_operation, _isChore) = ([], true);
                context = ContextOf(default, ++step) with { Clients = _clients };
                Check(service, state, Open(other), other, context, step);
            }
        }
    }

    private static ExecutionContext ContextOf(ClientId client, int step) =>
        new(client, StartNanos + (step * StepNanos), ReadOnly: false) { Version = ProtocolVersion.Latest };

    /// <summary>The answer decides whether a replica executes a chore, so all must give the same.</summary>
    private bool HasChores(IService service, IService newcomer)
    {
        var context = new ExecutionContext { Version = ProtocolVersion.Latest, Clients = _clients };
        bool answer = service.HasChoresIn(context);
        Require(newcomer.HasChoresIn(context) == answer,
            $"afterwards {Newcomer} gives another answer to HasChores, which must depend on the state alone");
        return answer;
    }

    /// <param name="checkpoint">Of both states before the operation; afterwards the next one is.</param>
    private void Check(IService service, PagedState state, IService newcomer, PagedState other,
        ExecutionContext context, int checkpoint)
    {
        if (!_isChore && service.IsReadOnly(_operation))
        {
            CheckReadOnly(service, state, newcomer, other, context);
        }
        Digest before = state.CheckpointDigest(new SeqNum(checkpoint));
        byte[] expected = Execute(service, state, context);
        Digest after = Digest(state, checkpoint + 1);
        Require(_isChore || options.IsRefusal?.Invoke(expected) != true || after == before,
            "the result says that it was refused, and the state has changed: half of it was done");
        byte[] result = Execute(newcomer, other, context);
        RequireSame(expected, after, result, Digest(other, checkpoint + 1), Newcomer);

        state.RollbackTo(new SeqNum(checkpoint));
        bool reopened = checkpoint % ReopenPeriod == 0;
        if (reopened)
        {
            // As when its replica recovers.
            service.Open(state.Window(0, state.SizeBytes));
        }
        service.StateReplaced();
        result = Execute(service, state, context);
        RequireSame(expected, after, result, Digest(state, checkpoint + 1), reopened
            ? "the same instance, once Open was called again and then StateReplaced,"
            : "the same instance, once it was undone and StateReplaced was called,");
        state.DiscardBefore(new SeqNum(checkpoint + 1));
        other.DiscardBefore(new SeqNum(checkpoint + 1));
    }

    private void CheckReadOnly(IService service, PagedState state, IService newcomer, PagedState other,
        ExecutionContext context)
    {
        context = context with { ReadOnly = true };
        state.ReadOnlyGuard = other.ReadOnlyGuard = true;
        try
        {
            byte[] expected = Execute(service, state, context);
            RequireSame(expected, default, Execute(newcomer, other, context), default, Newcomer);
        }
        finally
        {
            state.ReadOnlyGuard = other.ReadOnlyGuard = false;
        }
    }

    private IService Open(PagedState state)
    {
        IService service = create();
        service.Open(state.Window(0, state.SizeBytes));
        return service;
    }

    /// <summary>Clients may be faulty: one in eight has bytes changed, is cut short, or is made up.</summary>
    private byte[] NextOperation()
    {
        byte[] next = operation(_random);
        switch (_random.Next(24))
        {
            case 0:
                return next[.._random.Next(next.Length + 1)];
            case 1 when next.Length > 0:
                next = [.. next];
                next[_random.Next(next.Length)] = (byte)_random.Next(256);
                return next;
            case 2:
                next = new byte[_random.Next(20)];
                _random.NextBytes(next);
                return next;
            default:
                return next;
        }
    }

    private byte[] Execute(IService service, PagedState state, ExecutionContext context)
    {
        try
        {
            return _result[..service.Execute(context, _operation, _result)];
        }
        catch (BfsAssertException) when (context.ReadOnly)
        {
            throw Mistake("IsReadOnly says that it changes nothing, and it writes");
        }
        catch (Exception e)
        {
            string half = state.ModifiedPagesInEpoch > 0 ? ", after it had changed the state: half of it was done" : "";
            throw Mistake($"it throws {e.GetType().Name}{half}. Every replica would end with it: check first, change "
                + "then, and let the result say what is wrong", e);
        }
    }

    private static Digest Digest(PagedState state, int checkpoint)
    {
        state.TakeCheckpoint(new SeqNum(checkpoint));
        return state.CheckpointDigest(new SeqNum(checkpoint));
    }

    private void RequireSame(byte[] expected, Digest expectedState, byte[] result, Digest state, string who)
    {
        const string Why = ": something else than the state, the operation and the context has a part in it, such as a "
            + "field, a clock or the order of a hash table";
        Require(_isChore || result.AsSpan().SequenceEqual(expected), $"{who} gives another result{Why}");
        Require(state == expectedState, $"{who} leaves another state{Why}");
    }

    private void Require(bool condition, string problem)
    {
        if (!condition)
        {
            throw Mistake(problem);
        }
    }

    private ServiceMistakeException Mistake(string problem, Exception? inner = null)
    {
        string shown = Convert.ToHexStringLower(_operation.AsSpan(0, Math.Min(_operation.Length, 40)));
        string more = _operation.Length > 40 ? "..." : "";
        return new ServiceMistakeException($"{(_isChore ? "a chore" : $"operation {shown}{more}")}: {problem}", inner!);
    }
}
