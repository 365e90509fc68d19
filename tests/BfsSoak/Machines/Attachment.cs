namespace BfsSoak.Machines;

/// <summary>Where a machine is on the <see cref="Network"/>. The addresses are reserved for tests.</summary>
/// <param name="Number">In the order of connection.</param>
internal sealed record Attachment(Machine Machine, int Number, bool HasIPv6)
{
    /// <summary>On the machines' network, but no machine has it.</summary>
    public const string UnusedAddress = "198.18.255.1";

    public string IPv4 => AddressAt(1);

    /// <summary>Unused. Only its last bit differs from <see cref="IPv4"/>, so resolvers prefer neither.</summary>
    public string SilentAddress => AddressAt(0);

    /// <summary>Unused, except while a replica has moved there.</summary>
    public string SpareAddress => $"198.18.{128 + (Number / 250)}.{1 + (Number % 250)}";

    public string? IPv6 => HasIPv6 ? $"2001:db8::{Number + 1:x}" : null;

    /// <summary>Its port of the bridge.</summary>
    public string Port => $"to-{Machine.Name}";

    /// <summary>The network namespace that has its public addresses: its own, or its router's.</summary>
    public string Edge =>
        Machine.IsBehindNat ? Path.Combine(Machine.Directory, "router") : Network.NamespaceOf(Machine);

    private string AddressAt(int lastBit) => $"198.18.{Number / 120}.{(2 * ((Number % 120) + 1)) + lastBit}";
}
