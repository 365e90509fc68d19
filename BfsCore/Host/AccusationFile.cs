using System.Buffers.Binary;
using BfsCore.Messages.Misbehavior;
using BfsCore.Platform;

namespace BfsCore.Host;

/// <summary>
/// A replica's claims, saved so that they outlast its restarts: the time of writing i64, then the claims
/// (<see cref="ClaimCodec"/>). The file is not synced, and a damaged one costs only its content.
/// </summary>
internal sealed class AccusationFile(string replicaDirectory, int n)
{
    public const string Name = "accusations";

    private const int MaxClaims = 1024;

    private readonly string _path = Path.Combine(replicaDirectory, Name);

    public IReadOnlyList<Claim> Load(long nowNanos)
    {
        byte[]? bytes = SmallFile.ReadOptional(_path, sizeof(long) + (MaxClaims * ClaimCodec.ClaimBytes));
        if (bytes is not { Length: >= sizeof(long) })
        {
            return [];
        }
        // Dated in the future, its claims would never expire.
        long savedNanos = Math.Clamp(BinaryPrimitives.ReadInt64LittleEndian(bytes), 0, nowNanos);
        return ClaimCodec.ReadAll(bytes.AsSpan(sizeof(long)), n, savedNanos);
    }

    /// <returns>False if the disk refuses it.</returns>
    public bool TrySave(IReadOnlyList<Claim> claims, long nowNanos)
    {
        int count = Math.Min(claims.Count, MaxClaims);
        byte[] bytes = new byte[sizeof(long) + (count * ClaimCodec.ClaimBytes)];
        BinaryPrimitives.WriteInt64LittleEndian(bytes, nowNanos);
        for (int i = 0; i < count; i++)
        {
            ClaimCodec.Write(bytes.AsSpan(sizeof(long) + (i * ClaimCodec.ClaimBytes)), claims[i], nowNanos);
        }
        try
        {
            File.WriteAllBytes(_path + ".new", bytes);
            File.Move(_path + ".new", _path, overwrite: true);
            return true;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return false;
        }
    }
}
