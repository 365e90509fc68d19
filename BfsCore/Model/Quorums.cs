namespace BfsCore;

/// <summary>
/// The sizes of certificates. Replicas that may be missing bound what can be waited for; replicas that may lie bound
/// what can be believed. With u missing, r of them lying, a cluster has n = 2u + r + 1 replicas.
/// </summary>
/// <param name="Missing">u: how many replicas may give no correct answer.</param>
/// <param name="Lying">r: how many of them may give a wrong one.</param>
internal readonly record struct Quorums(int Missing, int Lying)
{
    /// <summary>Every faulty replica may lie: n = 3f + 1.</summary>
    public static Quorums Byzantine(int f) => new(f, f);

    /// <summary>Replicas only crash: n = 2f + 1.</summary>
    public static Quorums CrashOnly(int f) => new(f, 0);

    /// <summary>n - u: so many always answer, and any two such sets share a replica that does not lie.</summary>
    public int Quorum => Missing + Lying + 1;

    /// <summary>r + 1, a weak certificate: at least one of its replicas does not lie.</summary>
    public int Weak => Lying + 1;

    /// <summary>What a quorum needs beside one replica that is counted already.</summary>
    public int RestOfQuorum => Quorum - 1;

    /// <summary>What a weak certificate needs beside one replica that is counted already.</summary>
    public int RestOfWeak => Weak - 1;

    /// <summary>VIEW-CHANGE-ACKs that make a quorum with the sender and the new primary (§3.2.4).</summary>
    public int ViewChangeAcks => Quorum - 2;

    /// <summary>
    /// PREPAREs that make a quorum with the PRE-PREPARE. A primary that re-proposes has voted for two batches, so its
    /// vote does not count then.
    /// </summary>
    public int Prepares(bool reproposed) => reproposed ? Quorum : RestOfQuorum;
}
