using BfsCore.Messages.Misbehavior;

namespace BfsCore.Net.Calls;

/// <summary>
/// A <see cref="ReplicaTestimony"/> in the form of <see cref="ClaimCodec"/>, whose times are ages: the clocks of the
/// replica and the asker need not agree.
/// </summary>
/// <param name="Recoveries">For each replica, the age of its last recovery.</param>
internal sealed record PackedTestimony(byte[] Claims, byte[] Recoveries)
{
    private const int MaxClaims = 64;

    public static PackedTestimony Of(ReplicaTestimony testimony, long nowNanos)
    {
        var packed = new PackedTestimony(new byte[Math.Min(testimony.Claims.Count, MaxClaims) * ClaimCodec.ClaimBytes],
            new byte[testimony.RecoveredNanos.Count * ClaimCodec.AgeBytes]);
        foreach ((int i, Claim claim) in testimony.Claims.Take(MaxClaims).Index())
        {
            ClaimCodec.Write(packed.Claims.AsSpan(i * ClaimCodec.ClaimBytes), claim, nowNanos);
        }
        foreach ((int i, long recovered) in testimony.RecoveredNanos.Index())
        {
            ClaimCodec.WriteAge(packed.Recoveries.AsSpan(i * ClaimCodec.AgeBytes), recovered, nowNanos);
        }
        return packed;
    }

    public bool Fits(int n) =>
        Claims?.Length <= MaxClaims * ClaimCodec.ClaimBytes && Recoveries?.Length == n * ClaimCodec.AgeBytes;

    public ReplicaTestimony Unpack(int n, long nowNanos) => new(ClaimCodec.ReadAll(Claims, n, nowNanos),
        [.. Recoveries.Chunk(ClaimCodec.AgeBytes).Select(age => ClaimCodec.ReadAge(age, nowNanos))]);
}
