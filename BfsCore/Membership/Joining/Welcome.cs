using System.Buffers.Binary;
using BfsCore.Hosting;
using BfsCore.Model.Configuration;

namespace BfsCore.Membership.Joining;

/// <summary>
/// What a newcomer gets from a replica: the cluster file, then the chain up to the change that invites or names the
/// newcomer. Each piece is preceded by its length i32.
/// </summary>
internal static class Welcome
{
    public const int MaxBytes = 32 << 20;

    /// <summary>Encodes the whole chain; the welcome for any of its changes is a prefix.</summary>
    /// <param name="ends">Where each change ends.</param>
    public static byte[] Write(ClusterConfig members, out int[] ends)
    {
        using var stream = new MemoryStream();
        using var writer = new BinaryWriter(stream);
        Append(ClusterFile.Serialize(members.Founding));
        ends = [.. members.Changes.Select(change => Append(change.Bytes.Span))];
        return stream.ToArray();

        int Append(ReadOnlySpan<byte> piece)
        {
            writer.Write(piece.Length);
            writer.Write(piece);
            return (int)stream.Length;
        }
    }

    /// <summary>Accepts any bytes; null unless they are the signed chain that the invitation pins.</summary>
    public static ClusterConfig? Read(ReadOnlyMemory<byte> bytes, MemberInvitation invitation)
    {
        if (!TryTake(ref bytes, out ReadOnlyMemory<byte> file) || ClusterFile.TryParse(file) is not { } founding)
        {
            return null;
        }
        List<MemberChange> chain = [];
        while (!bytes.IsEmpty)
        {
            if (!TryTake(ref bytes, out ReadOnlyMemory<byte> piece)
                || !MemberChange.TryParse(piece.Span, out MemberChange change) || change.Number != chain.Count + 1
                || change.Previous != (chain.LastOrDefault()?.Digest ?? default))
            {
                return null;
            }
            chain.Add(change);
        }
        return invitation.Pins(founding, chain) && IsSigned(founding, chain) ? founding.After(chain) : null;
    }

    /// <summary>Digests exclude signatures, and a chain without them would be of no use later.</summary>
    private static bool IsSigned(ClusterConfig founding, List<MemberChange> chain)
    {
        Authority authority = founding.Authority;
        foreach (MemberChange change in chain)
        {
            if (!authority.Authorizes(change))
            {
                return false;
            }
            authority = authority.After(change);
        }
        return true;
    }

    private static bool TryTake(ref ReadOnlyMemory<byte> rest, out ReadOnlyMemory<byte> piece)
    {
        piece = default;
        if (!BinaryPrimitives.TryReadInt32LittleEndian(rest.Span, out int length) || length < 0
            || length > rest.Length - sizeof(int))
        {
            return false;
        }
        piece = rest.Slice(sizeof(int), length);
        rest = rest[(sizeof(int) + length)..];
        return true;
    }
}
