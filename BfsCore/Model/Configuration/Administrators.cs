using System.Text;
using BfsCore.Crypto;

namespace BfsCore.Model.Configuration;

/// <summary>A named key that may sign changes.</summary>
internal sealed record Administrator(string Name, ReadOnlyMemory<byte> PublicKey);

/// <summary>A cluster's administrators.</summary>
/// <param name="Threshold">How many of them must sign a change.</param>
internal sealed record Administrators(IReadOnlyList<Administrator> Keys, int Threshold)
{
    public const int MaxCount = 7;
    public const int MaxNameBytes = 32;

    /// <summary>
    /// The limit for all names together, so that the largest hand-over fits one datagram with all its signatures.
    /// </summary>
    public const int MaxTotalNameBytes = 112;

    /// <summary>The name of an administrator who has none in the cluster file.</summary>
    public const string DefaultName = "administrator";

    public static Administrators None { get; } = new([], 0);

    public static Administrators Single(ReadOnlyMemory<byte> publicKey) => new([new(DefaultName, publicKey)], 1);

    /// <returns>Negative if no administrator has this key.</returns>
    public int IndexOf(ReadOnlySpan<byte> publicKey) => new Signers(Keys, Threshold).IndexOf(publicKey);

    public string? FirstProblem()
    {
        if (Keys.Count is 0 or > MaxCount)
        {
            return $"a cluster has 1 to {MaxCount} administrators, not {Keys.Count}";
        }
        if (Threshold < 1 || Threshold > Keys.Count)
        {
            return $"the number of signatures must be from 1 to {Keys.Count}, not {Threshold}";
        }
        for (int i = 0; i < Keys.Count; i++)
        {
            (string name, ReadOnlyMemory<byte> key) = Keys[i];
            if (name.Length == 0 || Encoding.UTF8.GetByteCount(name) > MaxNameBytes || name.Any(char.IsControl))
            {
                return $"an administrator's name has 1 to {MaxNameBytes} bytes, and no control characters";
            }
            if (Keys.Take(i).Any(other => other.Name == name))
            {
                return $"two administrators are named {name}";
            }
            if (key.Length != PublicKeys.PointBytes)
            {
                return $"administrator {name} needs a public key";
            }
            if (IndexOf(key.Span) is var first && first < i)
            {
                return $"administrators {Keys[first].Name} and {name} have the same key";
            }
        }
        int total = Keys.Sum(key => Encoding.UTF8.GetByteCount(key.Name));
        return total <= MaxTotalNameBytes ? null
            : $"the administrators' names have {total} bytes together, and may have {MaxTotalNameBytes}: shorten them";
    }
}
