using System.Buffers.Binary;
using BfsCore;
using BfsTestKit;

namespace BfsTests.Library;

/// <summary>The test kit with services that have chores, as docs/guide/library.md describes.</summary>
public sealed class ServiceTestChoreTests
{
    private static readonly ServiceTestOptions s_options = new() { Seeds = 1, Operations = 100 };

    [Fact]
    public void A_correct_service_passes() => Run(typeof(Bin), s_options);

    [Theory]
    [InlineData(typeof(ThrowingChore), "a chore: it throws InvalidOperationException")]
    [InlineData(typeof(ChoreWithField), "a chore: the same instance, once it was undone")]
    [InlineData(typeof(HasChoresFromField), "another answer to HasChores")]
    public void A_mistake_in_a_chore_is_found_and_named(Type service, string named)
    {
        ServiceMistakeException mistake =
            Assert.Throws<ServiceMistakeException>(() => Run(service, s_options with { Seeds = 0 }));

        Assert.Contains(named, mistake.Message, StringComparison.Ordinal);
    }

    private static void Run(Type service, ServiceTestOptions options) =>
        ServiceTest.Run(() => (IService)Activator.CreateInstance(service)!, _ => [1], options);

    /// <summary>Each operation adds an item, and each chore removes one.</summary>
    private class Bin : ReplicatedService
    {
        protected override long? SpaceUsed => State.Get<long>(0);

        protected override bool HasChores => State.Get<long>(0) > 0;

        protected override int Execute(in OperationContext context, ReadOnlySpan<byte> operation, Span<byte> result)
        {
            if (context.IsChore)
            {
                State.Modify<long>(0)--;
                State.Modify<long>(8) += Tally(context);
                return 0;
            }
            BinaryPrimitives.WriteInt64LittleEndian(result, ++State.Modify<long>(0));
            return sizeof(long);
        }

        protected virtual long Tally(in OperationContext context) => context.Clients!.Count;
    }

    private sealed class ThrowingChore : Bin
    {
        protected override long Tally(in OperationContext context) => throw new InvalidOperationException();
    }

    private sealed class ChoreWithField : Bin
    {
        private long _steps;

        protected override long Tally(in OperationContext context) => ++_steps;
    }

    private sealed class HasChoresFromField : Bin
    {
        private bool _hasExecuted;

        protected override bool HasChores => _hasExecuted && base.HasChores;

        protected override long Tally(in OperationContext context) => 0;

        protected override int Execute(in OperationContext context, ReadOnlySpan<byte> operation, Span<byte> result)
        {
            _hasExecuted = true;
            return base.Execute(context, operation, result);
        }
    }
}
