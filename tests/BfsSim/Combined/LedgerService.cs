using BfsCore;
using BfsCore.Model;
using BfsCore.State;
using BfsSim.Services;

namespace BfsSim.Combined;

/// <summary>
/// Wraps a service and keeps its place in the <see cref="Ledger"/> in one more page of the state. An operation ends
/// with its number (i32), a result with the id of its entry (u64); a refusal is empty.
/// </summary>
/// <param name="executed">Told of each ordered execution.</param>
internal sealed class LedgerService(IService inner, Ledger ledger, LedgerService.Observer executed)
    : ServiceDecorator(inner)
{
    private StateRegion _state = null!;

    public delegate void Observer(LedgerEntry entry, in ExecutionContext context, ReadOnlySpan<byte> operation,
        ReadOnlySpan<byte> result);

    /// <summary>The state may be enlarged, so the ledger's page is its first and not its last.</summary>
    public bool MayGrow { get; init; }

    /// <summary>The last execution that the state reflects.</summary>
    public LedgerEntry Head => ledger[_state.Get<ulong>(HeadOffset)];

    private long HeadOffset => MayGrow ? 0 : _state.SizeBytes - PagedState.PageBytes;

    public override void Open(StateRegion state)
    {
        _state = state;
        base.Open(MayGrow ? state.Suffix(PagedState.PageBytes) : state.Prefix(HeadOffset));
    }

    public override bool IsReadOnly(ReadOnlySpan<byte> operation) => base.IsReadOnly(Unwrap(operation, out _));

    public override void Preload(ReadOnlySpan<byte> operation, int version) =>
        base.Preload(Unwrap(operation, out _), version);

    public override int Execute(in ExecutionContext context, ReadOnlySpan<byte> operation, Span<byte> result)
    {
        operation = Unwrap(operation, out int number);
        // Without ResultPages the whole result is there to be hashed.
        int length = base.Execute(context with { ResultPages = null }, operation, result);
        LedgerEntry entry = Head;
        if (!context.ReadOnly)
        {
            entry = ledger.Append(entry, context, number, operation, result[..length]);
            _state.Modify<ulong>(HeadOffset) = entry.Id;
            executed(entry, context, operation, result[..length]);
        }
        ledger.NoteResult(entry, context.Client, number, result[..length]);
        BitConverter.TryWriteBytes(result[length..], entry.Id);
        return length + sizeof(ulong);
    }

    /// <summary>A bulk operation begins with its number instead: its blocks are counted from its end.</summary>
    public static byte[] Wrap(byte[] operation, int number) => BulkLimits.IsBulk(operation.Length + sizeof(int))
        ? [.. BitConverter.GetBytes(number), .. operation] : [.. operation, .. BitConverter.GetBytes(number)];

    private static ReadOnlySpan<byte> Unwrap(ReadOnlySpan<byte> operation, out int number)
    {
        if (BulkLimits.IsBulk(operation.Length))
        {
            number = BitConverter.ToInt32(operation);
            return operation[sizeof(int)..];
        }
        bool numbered = operation.Length > sizeof(int);
        number = numbered ? BitConverter.ToInt32(operation[^sizeof(int)..]) : 0;
        return numbered ? operation[..^sizeof(int)] : operation;
    }
}
