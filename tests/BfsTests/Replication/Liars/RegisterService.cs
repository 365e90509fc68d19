using BfsCore;
using BfsCore.State;
using ExecutionContext = BfsCore.ExecutionContext;

namespace BfsTests.Replication.Liars;

/// <summary>
/// Numbered one-byte registers, each in its own part of the state: ('r', number) reads one, and ('w', number, value)
/// writes it. The result is the register's value afterwards.
/// </summary>
internal sealed class RegisterService : IService
{
    private StateRegion _state = null!;

    public static byte[] Read(byte register) => [(byte)'r', register];

    public static byte[] Write(byte register, byte value) => [(byte)'w', register, value];

    public void Open(StateRegion state) => _state = state;

    public void StateReplaced() { }

    public bool IsReadOnly(ReadOnlySpan<byte> operation) => operation.Length == 2 && operation[0] == (byte)'r';

    public int Execute(in ExecutionContext context, ReadOnlySpan<byte> operation, Span<byte> result)
    {
        if (operation.Length < 2)
        {
            return 0;
        }
        context.Parts?.Read(operation[1]);
        if (operation is [(byte)'w', _, byte value])
        {
            context.Parts?.Change(operation[1]);
            _state.Modify<byte>(operation[1]) = value;
        }
        result[0] = _state.Get<byte>(operation[1]);
        return 1;
    }
}
