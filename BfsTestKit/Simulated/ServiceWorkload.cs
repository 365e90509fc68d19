using BfsCore;
using BfsSim;
using BfsSim.Nodes;

namespace BfsTestKit.Simulated;

/// <summary>The operations of the simulated clients.</summary>
internal sealed class ServiceWorkload(IService service, Func<Random, byte[]> operation, SimOptions options,
    SimRandom random, bool faulty) : IWorkload
{
    private readonly Random _random = new(random.Below(int.MaxValue));
    private long _number = faulty ? 1L << 62 : 0;

    public int Remaining { get; set; } = options.Operations;

    public (byte[] Operation, bool ReadOnly) Next()
    {
        Remaining--;
        byte[] next = operation(_random);
        // Sometimes a write that claims to be read-only: it must be ordered all the same.
        bool readOnly = service.IsReadOnly(next) ? !random.PerMille(200) : random.PerMille(10);
        return ([.. BitConverter.GetBytes(_number++), .. next], readOnly);
    }
}
