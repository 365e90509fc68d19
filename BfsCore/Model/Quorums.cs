namespace BfsCore.Model;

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

    /// <summary>
    /// So many equal results are believed: a weak certificate, and at least two, since a replica's state may be damaged
    /// without its knowledge.
    /// </summary>
    public int Confirming => Math.Min(Math.Max(Weak, 2), Quorum);

    /// <summary>u + 1: no quorum can do without all of them.</summary>
    public int Blocking => Missing + 1;

    /// <summary>u + 2r + 1: of what so many disks have, every quorum has a weak certificate.</summary>
    public int SufficientDisks => Quorum + Lying;

    /// <summary>Whether a quorum of disks suffices only with a durability mark.</summary>
    public bool NeedsMark => SufficientDisks > Quorum;

    /// <summary>What a quorum needs beside one replica that is counted already.</summary>
    public int RestOfQuorum => Quorum - 1;

    /// <summary>What a weak certificate needs beside one replica that is counted already.</summary>
    public int RestOfWeak => Weak - 1;

    /// <summary>VIEW-CHANGE-ACKs that make a quorum with the sender and the new primary (§3.2.4).</summary>
    /// <remarks>They guard against a sender that tells each replica something else.</remarks>
    public int ViewChangeAcks => Lying == 0 ? 0 : Quorum - 2;

    /// <summary>PREPAREs that make a quorum, with or without the primary's vote.</summary>
    public int Prepares(bool withPrimary) => withPrimary ? RestOfQuorum : Quorum;
}
