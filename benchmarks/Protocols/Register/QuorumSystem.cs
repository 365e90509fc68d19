using System.Numerics;

namespace BfsBench.Protocols.Register;

/// <summary>
/// Which sets of replicas suffice to read and to write. Every read quorum intersects every write quorum. A set has one
/// bit for each replica.
/// </summary>
internal sealed record QuorumSystem(int Replicas, Func<ulong, bool> IsReadQuorum, Func<ulong, bool> IsWriteQuorum)
{
    public ulong All => ulong.MaxValue >> (64 - Replicas);

    public static QuorumSystem Majority(int replicas)
    {
        bool IsMajority(ulong set) => 2 * BitOperations.PopCount(set) > replicas;
        return new QuorumSystem(replicas, IsMajority, IsMajority);
    }

    /// <summary>Gifford's weighted voting: a quorum is any set with enough votes.</summary>
    public static QuorumSystem Weighted(int[] votes, int toRead, int toWrite)
    {
        if (toRead + toWrite <= votes.Sum() || Math.Max(toRead, toWrite) > votes.Sum())
        {
            throw new ArgumentException($"of {votes.Sum()} votes, a read and a write must together need more than "
                + "all, and neither more than all");
        }
        int VotesOf(ulong set) => votes.Where((_, replica) => (set >> replica & 1) != 0).Sum();
        return new QuorumSystem(votes.Length, set => VotesOf(set) >= toRead, set => VotesOf(set) >= toWrite);
    }

    /// <summary>
    /// The grid of Cheung, Ammar and Ahamad: a read needs one replica of each column, and a write a whole column
    /// besides. Quorums grow only with the square root of the number of replicas.
    /// </summary>
    public static QuorumSystem Grid(int rows, int columns)
    {
        ulong[] sets = [.. Enumerable.Range(0, columns).Select(column => ((1UL << rows) - 1) << (column * rows))];
        bool CoversColumns(ulong set) => Array.TrueForAll(sets, column => (set & column) != 0);
        bool HasColumn(ulong set) => Array.Exists(sets, column => (set & column) == column);
        return new QuorumSystem(rows * columns, CoversColumns, set => CoversColumns(set) && HasColumn(set));
    }

    /// <summary>A quorum that has no replica to spare.</summary>
    /// <param name="avoided">Replicas to do without, if the others are a quorum.</param>
    /// <param name="first">The replica to leave out first; varying it spreads the load.</param>
    public ulong Choose(Func<ulong, bool> isQuorum, ulong avoided, long first)
    {
        ulong set = isQuorum(All & ~avoided) ? All & ~avoided : All;
        for (int i = 0; i < Replicas; i++)
        {
            ulong smaller = set & ~(1UL << (int)((first + i) % Replicas));
            if (isQuorum(smaller))
            {
                set = smaller;
            }
        }
        return set;
    }
}
