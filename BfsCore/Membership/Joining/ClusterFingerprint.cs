using System.Security.Cryptography;
using BfsCore.Hosting;

namespace BfsCore.Membership.Joining;

/// <summary>
/// The digest of everything in a cluster file: replicas, addresses, administrators, clients and settings. Layout and
/// comments do not count, nor do later changes of the members.
/// </summary>
internal static class ClusterFingerprint
{
    /// <summary>160 bits: a founder who chooses keys cannot find two clusters that look alike.</summary>
    private const int ShownBytes = 20;

    public static Digest Of(ClusterConfig config) =>
        Digest.Read(SHA256.HashData(ClusterFile.Serialize(config.Founding)));

    /// <summary>For operators to compare: ten groups of four hexadecimal digits.</summary>
    public static string Text(ClusterConfig config) => string.Join(' ',
        Convert.ToHexStringLower(Bytes(Of(config)), 0, ShownBytes).Chunk(4).Select(group => new string(group)));

    public static byte[] Bytes(in Digest digest)
    {
        byte[] bytes = new byte[Digest.SizeBytes];
        digest.Write(bytes);
        return bytes;
    }
}
