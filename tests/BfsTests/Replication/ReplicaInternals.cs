using System.Runtime.CompilerServices;
using BfsCore.Engine;
using BfsCore.Replication;

namespace BfsTests.Replication;

/// <summary>For the few tests of a state that no message shows.</summary>
internal static class ReplicaInternals
{
    [UnsafeAccessor(UnsafeAccessorKind.Field, Name = "_parts")]
    public static extern ref ReplicaComponents Parts(this Replica replica);
}
