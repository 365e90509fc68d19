using System.Text;

namespace BfsSim.Nodes;

/// <summary>
/// Operations of the key-value service, drawn from a seed. Values are unique, which makes results informative, unless
/// <see cref="SimOptions.ValuesReturn"/> is set.
/// </summary>
/// <param name="keys">How the names of keys begin: clients whose histories are not known use others.</param>
internal sealed class KeyValueWorkload(SimOptions options, SimRandom random, string keys = "key") : IWorkload
{
    private const int LargestOperationBytes = 60_000;

    private int _values;

    public int Remaining { get; set; } = options.Operations;

    public (byte[] Operation, bool ReadOnly) Next()
    {
        Remaining--;
        byte[] key = Encoding.ASCII.GetBytes($"{keys}{random.Below(options.Keys)}");
        if (random.PerMille(options.ReadsPerMille))
        {
            return ([(byte)'g', (byte)key.Length, .. key], !random.PerMille(200));
        }
        byte kind = random.Choose((byte)'p', (byte)'p', (byte)'a');
        int number = options.ValuesReturn ? random.Below(2) : _values++;
        byte[] value = Encoding.ASCII.GetBytes($"<{number}>".PadRight(options.ValuesReturn ? 0 : ValueBytes(), '.'));
        // Sometimes a write flagged as read-only. It is ordered only when the client retries, so it does not count as
        // slow.
        return ([kind, (byte)key.Length, .. key, .. value], random.PerMille(options.MaxMeanMicros > 0 ? 0 : 10));
    }

    private int ValueBytes()
    {
        if (!random.PerMille(options.LargeValuesPerMille))
        {
            return random.Below(40);
        }
        // The last kind is more than the service takes: refused, but carried.
        return random.Choose(random.Below(400), random.Below(4000), random.Below(LargestOperationBytes));
    }
}
