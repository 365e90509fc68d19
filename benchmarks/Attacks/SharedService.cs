using BfsCore;
using BfsCore.State;
using ExecutionContext = BfsCore.ExecutionContext;

namespace BfsBench;

/// <summary>
/// Shared counters, each a separate part of the state like a drive's inodes, so one client's write invalidates what
/// another has cached under a lease. An operation is 'r' or 'w' and a counter's number; the result is its value.
/// </summary>
internal sealed class SharedService : IService
{
    public const string Name = "shared";

    /// <summary>How many counters there are.</summary>
    public const int Parts = 8;

    private StateRegion _state = null!;

    public static byte[] Read(int part) => [(byte)'r', (byte)part];

    public static byte[] Write(int part) => [(byte)'w', (byte)part];

    public void Open(StateRegion state) => _state = state;

    public void StateReplaced()
    {
    }

    public bool IsReadOnly(ReadOnlySpan<byte> operation) => operation is [(byte)'r', ..];

    public int Execute(in ExecutionContext context, ReadOnlySpan<byte> operation, Span<byte> result)
    {
        if (operation.Length < 2 || operation[1] >= Parts)
        {
            return 0;
        }
        long at = operation[1] * sizeof(long);
        context.Parts?.Read(operation[1]);
        if (operation[0] == 'w')
        {
            context.Parts?.Change(operation[1]);
            _state.Modify<long>(at)++;
        }
        BitConverter.TryWriteBytes(result, _state.Get<long>(at));
        return sizeof(long);
    }
}
