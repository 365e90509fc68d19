namespace BfsCore.Messages.Misbehavior;

/// <summary>
/// Weighs the witnesses' accusations. A charge is confirmed only by authenticated evidence that f+1 replicas, or one of
/// the operator's own mounts, have seen themselves. So f faulty replicas and any number of faulty clients can get a
/// correct replica accused, but never confirmed; nor can they retract or shorten what correct witnesses say. In a
/// crash-only cluster, one replica's word counts as that of f+1.
/// </summary>
internal sealed class Verdict
{
    /// <summary>
    /// A faulty replica can request its own recovery. So a charge ends only when the accused has also behaved for as
    /// long as it had misbehaved, within these bounds.
    /// </summary>
    public const long MinProbationNanos = 10 * 1_000_000_000L;
    public const long MaxProbationNanos = 3600 * 1_000_000_000L;

    private readonly ClusterConfig _members;
    private readonly IReadOnlyList<ReplicaTestimony?> _replicas;
    private readonly long _nowNanos;

    /// <param name="members">The present ones: accusations against their predecessors are ignored.</param>
    /// <param name="replicas">By replica; null if it did not answer.</param>
    public Verdict(ClusterConfig members, IReadOnlyList<ReplicaTestimony?> replicas,
        IReadOnlyList<MountTestimony> mounts, long nowNanos)
    {
        (_members, _replicas, _nowNanos) = (members, replicas, nowNanos);
        IEnumerable<Statement> ofMounts = mounts.SelectMany(mount => mount.Accusations.Select(accusation =>
            new Statement(new Witness(mount.Client.Value, mount.MountPoint), accusation)));
        Charges =
        [
            .. ofMounts.Concat(OwnStatements()).Concat(RelayedStatements()).Where(s => IsCurrent(s.Says))
                .DistinctBy(s => (s.Witness.Principal, s.Says.Accused, s.Says.Offense))
                .GroupBy(s => (s.Says.Accused, s.Says.Offense)).SelectMany(group => Weigh([.. group]))
                .OrderBy(c => (c.State == ChargeState.Ended, !c.IsConfirmed, c.Accused, c.Offense)),
        ];
    }

    /// <summary>
    /// Those that need attention first, and of these the confirmed ones. A replica has at most two for an offense: a
    /// confirmed one, and a claim if that has ended.
    /// </summary>
    public IReadOnlyList<Charge> Charges { get; }

    /// <summary>The replicas with a confirmed charge that has not ended.</summary>
    public IReadOnlyList<int> Faulty =>
        [.. Charges.Where(c => c.IsConfirmed && c.State != ChargeState.Ended).Select(c => c.Accused).Distinct()];

    private bool IsCurrent(Accusation accusation) => accusation.Count > 0 && !accusation.HasExpired(_nowNanos)
        && (uint)accusation.Accused < _members.N
        && accusation.KeyTag == Accusation.KeyTagOf(_members.Replicas[accusation.Accused]);

    /// <summary>A replica speaks for no other replica.</summary>
    private IEnumerable<Statement> OwnStatements() => _replicas.SelectMany((testimony, id) =>
        (testimony?.Claims ?? []).Where(claim => claim.Witness == id)
            .Select(claim => new Statement(new Witness(id), claim.Accusation)));

    /// <summary>Clients report to all replicas. Fewer than f+1 could have invented the report.</summary>
    private IEnumerable<Statement> RelayedStatements() => _replicas
        .SelectMany(testimony => (testimony?.Claims ?? [])
            .Where(claim => claim.Witness >= _members.N && IsCurrent(claim.Accusation)).DistinctBy(SubjectOf))
        .GroupBy(SubjectOf, claim => claim.Accusation).Where(copies => copies.Count() >= _members.WeakQuorum)
        .Select(copies => new Statement(new Witness(copies.Key.Witness), ByCorrect([.. copies])));

    private static (int Witness, int Accused, Offense Offense) SubjectOf(Claim claim) =>
        (claim.Witness, claim.Accusation.Accused, claim.Accusation.Offense);

    private IEnumerable<Charge> Weigh(Statement[] statements)
    {
        Statement[] proofs = [.. statements.Where(s => s.Says.Offense.IsProvable() && !s.Says.IsRestored)];
        Statement[] ofMounts = [.. proofs.Where(s => s.Witness.MountPoint is not null)];
        Statement[] ofReplicas = [.. proofs.Where(s => s.Witness.Principal < _members.N)];
        Accusation? proved = ofMounts.Length switch
        {
            > 0 => Merge(ofMounts, ofMounts.Sum(s => s.Says.Count)),
            _ when ofReplicas.Length >= _members.WeakQuorum => ByCorrect([.. ofReplicas.Select(s => s.Says)]),
            _ => null,
        };
        if (proved is { } proof)
        {
            Charge confirmed = ChargeOf(proof, isConfirmed: true, statements);
            yield return confirmed;
            statements = confirmed.State != ChargeState.Ended ? []
                : [.. statements.Where(s => s.Says.LastNanos > confirmed.RecoveredNanos)];
        }
        if (statements.Length > 0)
        {
            yield return ChargeOf(Merge(statements, statements.Max(s => s.Says.Count)), isConfirmed: false, statements);
        }
    }

    private static Accusation Merge(Statement[] statements, long count) => statements[0].Says with
    {
        Count = count,
        FirstNanos = statements.Min(s => s.Says.FirstNanos),
        LastNanos = statements.Max(s => s.Says.LastNanos),
    };

    /// <summary>Figures that f+1 of these replicas reach or exceed, so that f liars cannot inflate them.</summary>
    private Accusation ByCorrect(Accusation[] accusations) => accusations[0] with
    {
        Count = Vouched(accusations.Select(a => a.Count)),
        FirstNanos = -Vouched(accusations.Select(a => -a.FirstNanos)),
        LastNanos = Vouched(accusations.Select(a => a.LastNanos)),
    };

    private long Vouched(IEnumerable<long> values) =>
        values.OrderDescending().ElementAtOrDefault(_members.WeakQuorum - 1);

    private Charge ChargeOf(Accusation sum, bool isConfirmed, Statement[] statements)
    {
        long recovered = Vouched(_replicas.OfType<ReplicaTestimony>().Select(t => t.RecoveredNanos[sum.Accused]));
        long first = Math.Min(sum.FirstNanos, sum.LastNanos);
        bool isOpen = recovered <= sum.LastNanos;
        long ends = sum.LastNanos + (isOpen ? Accusation.LifetimeNanos
            : Math.Clamp(sum.LastNanos - first, MinProbationNanos, MaxProbationNanos));
        ChargeState afterRecovery = _nowNanos < ends ? ChargeState.Probation : ChargeState.Ended;
        ChargeState state = isOpen ? ChargeState.Open : afterRecovery;
        return new Charge(sum.Accused, sum.Offense, isConfirmed, state, sum.Count, first, sum.LastNanos,
            isOpen ? 0 : recovered, ends, [.. statements.Select(s => s.Witness)]);
    }

    private readonly record struct Statement(Witness Witness, Accusation Says);
}
