using BfsClient.Commands.Operators;
using BfsClient.Commands.Status;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Crypto;
using BfsCore.Hosting;
using BfsCore.Membership;
using BfsCore.Model.Configuration;

namespace BfsClient.Commands.Members;

/// <summary>
/// The one way in which commands change the signed chain: checks a change, shows its effect, signs it with the keys
/// that are here, and submits it or prints it as a proposal. All failures are <see cref="CommandException"/>s. A
/// replica's replacement comes with a second change, which retires its <see cref="OperatorSeat"/>.
/// </summary>
internal sealed class MemberChanges(ClusterDirectory directory, Caution caution = default)
{
    public const string ProposalPrefix = "bfs-proposal-";

    /// <summary>How often a change is submitted while machines that join take its number.</summary>
    private const int MaxAttempts = 16;

    private const long ProposalNanos = 7 * TimeSpan.SecondsPerDay * 1_000_000_000;

    private ClusterClock? _clock;
    private bool _hasWarnedOfWithdrawal;

    private sealed record Step(ClusterConfig Before, MemberChange Change)
    {
        public int Missing => Change.SignersIn(Before).Missing(Change);
    }

    /// <summary>A replaced machine's key stays an administrator's.</summary>
    public bool KeepsAdministrator { get; init; }

    /// <summary>A draft that is signed together with the next change, and takes effect before it.</summary>
    public MemberChange? Preceding { get; set; }

    /// <summary>How long to wait for the replicas' confirmation.</summary>
    public TimeSpan Timeout { get; init; } = TimeSpan.FromSeconds(20);

    /// <summary>Further lines about a change that is shown, from what only the drive knows.</summary>
    public Func<MemberChange, IEnumerable<string>> Effects { get; init; } = _ => [];

    /// <summary>The members as the replicas know them, asked for once.</summary>
    public ClusterConfig Members { get => field ??= Refresh(); private set; }

    /// <summary>The proposal that was printed because signatures are missing; null if there was none.</summary>
    public MemberChange? Proposed { get; private set; }

    /// <summary>The replicas' clock, asked for once.</summary>
    public ClusterClock Clock => _clock ??= AskClock();

    /// <summary>The time by which invitations expire. Until there is one, the replicas need not be asked.</summary>
    public long NowNanos => (Members.Invitations.Count > 0 ? Clock : _clock.GetValueOrDefault()).NowNanos;

    /// <param name="draft">Without number and signatures.</param>
    /// <param name="signers">Sign instead of this machine's keys, such as an invitation's key.</param>
    /// <returns>The change if it is in force; null after a dry run or a proposal, which have been reported.</returns>
    public MemberChange? Make(MemberChange draft, params KeySigner[] signers) => Make(null, _ => draft, signers);

    /// <summary>The same for a change with a new private key, which is pending until the change is in force.</summary>
    /// <param name="keyFile">Where the key belongs.</param>
    /// <param name="withPublicKey">Returns the draft for a key. It is called more than once.</param>
    public MemberChange? Make(string? keyFile, Func<ReadOnlyMemory<byte>, MemberChange> withPublicKey,
        params KeySigner[] signers)
    {
        for (int attempt = 1; ; attempt++)
        {
            long last = Members.LastNumber;
            try
            {
                return MakeOnce(keyFile, withPublicKey, signers);
            }
            catch (CommandException e) when (attempt < MaxAttempts && signers.Length == 0
                && e.InnerException is MembershipException { Reason: RefusalReason.Outdated }
                && Members.LastNumber > last && !Members.Changes.Any(other => other.Number > last
                    && (other.IsOfAdministrators || other.Principal == withPublicKey(default).Principal)))
            {
                // No administrator has decided anything meanwhile, and the place has the same holder.
            }
        }
    }

    private MemberChange? MakeOnce(string? keyFile, Func<ReadOnlyMemory<byte>, MemberChange> withPublicKey,
        KeySigner[] signers)
    {
        // A key is written only when nothing objects any more, so the checks get a stand-in.
        MemberChange draft = withPublicKey(keyFile is null ? default : StandInKey());
        Step[] steps = Propose(draft, validUntilNanos: 0);
        using var keys = new SigningKeys(directory, Members, steps[0].Change, signers);
        keys.Require();
        long validUntil = steps.Any(step => keys.MissingAfter(step.Before, step.Change) > 0) && CanMove(steps)
            ? Clock.NowNanos + ProposalNanos : 0;
        steps = Propose(draft, validUntil);
        if (caution.DryRun)
        {
            Show(steps, showsKey: keyFile is null);
        }
        if (!Clear(steps, keys))
        {
            return null;
        }
        string? pending = null;
        if (keyFile is not null)
        {
            (pending, byte[] publicKey) = PendingKeys.Create(keyFile, validUntil == 0 ? Members.LastNumber + 1 : null);
            steps = Propose(withPublicKey(publicKey), validUntil);
        }
        steps = Signed(steps, keys);
        if (steps.Length > 1 || steps[0].Missing > 0)
        {
            Show(steps);
        }
        MemberChange change = steps.Single(step => step.Change.Kind == draft.Kind).Change;
        if (Finish(steps, pending, keyFile))
        {
            return Proposal.Made(change, Members);
        }
        Proposed = change;
        return null;
    }

    /// <summary>Shows a proposal, adds this machine's signatures, and submits it if it is complete.</summary>
    /// <param name="agrees">Asked last, before anything is signed.</param>
    /// <returns>The changes that this has put in force.</returns>
    public IReadOnlyList<MemberChange> Sign(IReadOnlyList<MemberChange> proposal, Func<bool> agrees)
    {
        List<Step> open = [];
        ClusterConfig before = Members;
        foreach (MemberChange next in Proposal.Remainder(proposal, Members))
        {
            MemberChange change = Proposal.Placed(next, before);
            if (RefusalOf(before, change) is { } refusal)
            {
                throw new CommandException(refusal.Reason == RefusalReason.Outdated
                    ? $"this proposal is outdated: {Proposal.Successor(change, Members)}. Ask its author to run the "
                        + "command again"
                    : refusal.Message);
            }
            open.Add(new Step(before, change));
            before = before.Then([change]);
        }
        Step[] steps = [.. open];
        if (steps.Length == 0)
        {
            Output.Say($"this proposal is in force already, as change {Proposal.Made(proposal[^1], Members)!.Number}");
            return [];
        }
        Show(steps);
        Output.Say(Signatures(steps));
        using var keys = new SigningKeys(directory, Members, steps[0].Change, []);
        int missing = steps.Sum(step => step.Missing);
        // A complete proposal needs no key: its submission may have timed out.
        if (missing > 0 && !caution.DryRun)
        {
            keys.Require();
        }
        if (!Clear(steps, keys))
        {
            return [];
        }
        Step[] signed = Signed(steps, keys);
        if (missing > 0 && missing == signed.Sum(step => step.Missing))
        {
            throw new CommandException("the key on this machine has signed already: pass the proposal on to another "
                + "of those named above");
        }
        if (!agrees())
        {
            throw new CommandException("nothing was signed");
        }
        return Finish(signed, null, null) ? [.. signed.Select(step => Proposal.Made(step.Change, Members)!)] : [];
    }

    /// <param name="made">Null after a dry run or a proposal, which have been reported.</param>
    public void Report(MemberChange? made)
    {
        if (made is not null)
        {
            ChangeReport.Print(directory, Members, made);
        }
    }

    private static Step[] Signed(Step[] steps, SigningKeys keys) =>
        [.. steps.Select(step => step with { Change = keys.Sign(step.Before, step.Change) })];

    /// <summary>Of the change that lacks most.</summary>
    private static string Signatures(Step[] steps)
    {
        Step last = steps.Reverse().MaxBy(step => step.Missing)!;
        return ChangeText.Signatures(last.Before, last.Change);
    }

    private void Show(Step[] steps, bool showsKey = true)
    {
        foreach ((ClusterConfig before, MemberChange change) in steps)
        {
            ChangeText.Print(before, change, showsKey);
            foreach (string line in Effects(change))
            {
                Output.Say($"  {line}");
            }
        }
    }

    private ClusterClock AskClock()
    {
        ClusterClock clock = ClusterClock.AskAsync(Members).GetAwaiter().GetResult();
        if (clock.Offset.Duration().TotalMilliseconds > Members.MaxClockSkewMillis)
        {
            Output.Warn($"warning: this machine's clock is {ClockSkew.Text(-clock.Offset.TotalSeconds)} the "
                + "replicas', whose time counts for invitations. Synchronize the clocks (NTP)");
        }
        return clock;
    }

    private ClusterConfig Refresh()
    {
        ClusterConfig known = ClusterFile.Read(directory.ClusterFile);
        if (!known.HasAdministrators)
        {
            throw new CommandException($"{directory.ClusterFile} names no administrator, as in clusters of earlier "
                + "versions: see \"bfs cluster administrator --help\"");
        }
        try
        {
            (ClusterConfig members, MemberChange[] lost) = Busy.While("asking the replicas",
                () => UndoneChanges.RestoreAsync(directory, known).GetAwaiter().GetResult());
            if (lost.Length > 0)
            {
                Output.Warn("warning: a power failure has undone these changes, and the first has expired since, or "
                    + "its place is taken. Invite that machine again, and repeat the others:"
                    + string.Concat(lost.Select((change, i) =>
                        $"\n  {ChangeText.Summary(members.Then(lost[..i]), change)}")));
            }
            if (!caution.DryRun)
            {
                PendingKeys.Settle(directory, members);
            }
            return members;
        }
        catch (MembershipException e)
        {
            throw new CommandException(e.Message);
        }
    }

    /// <summary>Whether the changes are small enough to be made movable.</summary>
    private static bool CanMove(Step[] steps) =>
        steps.All(step => ChangeEncoding.SizeOf(step.Change with { ValidUntilNanos = 1 },
            step.Change.SignersIn(step.Before).Needed) <= MemberChange.MaxExtendedBytes);

    /// <param name="validUntilNanos">Of movable changes; 0 for those that keep their numbers.</param>
    private Step[] Propose(MemberChange draft, long validUntilNanos)
    {
        // First, since a draft that is too large cannot be encoded.
        if (draft.FirstProblem(Members) is { } problem)
        {
            throw new CommandException(problem);
        }
        List<Step> steps = [];
        ClusterConfig before = Members;
        MemberChange[] drafts = KeepsAdministrator ? [draft] : OperatorSeat.WithRetirement(Members, draft);
        foreach (MemberChange next in Preceding is null ? drafts : [Preceding, .. drafts])
        {
            Digest basis = before.Authority.Bases.Of(next);
            if (steps is [.., var previous] && basis != Members.Authority.Bases.Of(next))
            {
                // Both have one subject, and the digest of the first changes with its number.
                basis = previous.Change.Id;
            }
            MemberChange change = (validUntilNanos == 0 ? next
                : next with { ValidUntilNanos = validUntilNanos, Basis = basis }).ProposedTo(before);
            if (RefusalOf(before, change) is { } refusal)
            {
                throw new CommandException(refusal.Message);
            }
            steps.Add(new Step(before, change));
            before = before.Then([change]);
        }
        return [.. steps];
    }

    /// <summary>Missing signatures are no reason.</summary>
    private Refusal? RefusalOf(ClusterConfig before, MemberChange change) =>
        change.RefusalIn(before, change.CanExpire ? Clock.NowNanos : 0) is
        { Reason: not RefusalReason.TooFewSignatures } refusal ? refusal : null;

    /// <summary>Runs the guards; returns false if this is a dry run, which ends here.</summary>
    private bool Clear(Step[] steps, SigningKeys keys)
    {
        // Not the members before each step: the guards must name an invitation that an earlier step withdraws.
        ChangeRisks[] risks = [.. steps.Select(step => ChangeRisks.Of(directory, Members, step.Change, NowNanos))];
        foreach (ChangeRisks risk in risks.Where(risk => caution.DryRun && risk.Remainder is not null))
        {
            Output.Say($"  {risk.Remainder}");
        }
        caution.Accept(risks.SelectMany(risk => risk.All));
        if (caution.DryRun)
        {
            int missing = steps.Max(step => keys.MissingAfter(step.Before, step.Change));
            Output.Say("dry run: nothing was changed. " + (missing == 0 ? "Without --dry-run it takes effect at once"
                : $"Without --dry-run it becomes a proposal that {missing} more must sign"));
        }
        return !caution.DryRun;
    }

    /// <returns>False if signatures are missing, and a proposal has been printed.</returns>
    private bool Finish(Step[] steps, string? pending, string? keyFile)
    {
        string sign = $"bfs sign {Proposal.Encode([.. steps.Select(step => step.Change)])}";
        string keyNote = pending is null ? ""
            : $"Keep {pending}: once the change is in force, \"bfs client list\" or any other administrator's "
                + $"command here renames it to {Path.GetFileName(keyFile)}.";
        if (steps.Any(step => step.Missing > 0))
        {
            OpenProposals.Keep(directory, Members, [.. steps.Select(step => step.Change)]);
            Output.Say($"{Signatures(steps)}\nNothing has changed yet. Pass this line on, to be run on the next "
                + $"signer's machine:\n\n{sign}" + (pending is null ? "" : $"\n\n{keyNote}"));
            return false;
        }
        foreach (Step step in steps)
        {
            Submit(Proposal.Placed(step.Change, Members), sign, keyNote, isFirst: step == steps[0]);
        }
        PendingKeys.SettleConfirmed(directory, Members);
        if (pending is not null && File.Exists(pending))
        {
            throw new CommandException(
                $"the change is in force, but its key could not be renamed: move {pending} to {keyFile}");
        }
        return true;
    }

    /// <param name="sign">The command that submits it again.</param>
    private void Submit(MemberChange change, string sign, string keyNote, bool isFirst, int attempt = 1)
    {
        WarnOfWithdrawal(change);
        try
        {
            Members = Busy.While("waiting until the replicas agree", () =>
            {
                MembershipClient.MakeAsync(directory, Members, change, Timeout).GetAwaiter().GetResult();
                return Members.Then([change]);
            });
        }
        catch (MembershipException e) when (e.MayStillHappen)
        {
            throw new CommandException($"{e.Message}. {keyNote}".TrimEnd() + "\nTo see whether it has happened, or to "
                + $"submit it again:\n\n{sign}", e);
        }
        catch (MembershipException e)
        {
            Members = ClusterFile.Read(directory.ClusterFile).With(Members.Registry);
            PendingKeys.Settle(directory, Members);
            if (change.IsMovable && Proposal.Made(change, Members) is not null)
            {
                return;
            }
            if (change.IsMovable && e.Reason == RefusalReason.Outdated && attempt < MaxAttempts
                && RefusalOf(Members, change.MovedTo(Members)) is null)
            {
                Submit(change.MovedTo(Members), sign, keyNote, isFirst, attempt + 1);
                return;
            }
            string reason = e.Reason == RefusalReason.Outdated ? Proposal.Successor(change, Members) : e.Message;
            if (!isFirst)
            {
                throw new CommandException($"change {change.Number - 1} is in force, but the next is not: {reason}", e);
            }
            throw new CommandException(e.Reason != RefusalReason.Outdated ? reason
                : $"nothing was changed: {reason}. Run the command again if it is still needed", e);
        }
    }

    /// <summary>Before each attempt: a retry may know more invitations, and a timeout may hide a success.</summary>
    private void WarnOfWithdrawal(MemberChange change)
    {
        if (!_hasWarnedOfWithdrawal && change.Kind == ChangeKind.Administrators
            && Members.Invitations.Any(invitation => !invitation.HasExpired(NowNanos)))
        {
            _hasWarnedOfWithdrawal = true;
            Output.Warn("warning: this change of administrators withdraws all earlier invitations. Once it is in "
                + "force, invite their machines again");
        }
    }

    private static byte[] StandInKey()
    {
        using var key = P256.NewSigner();
        return PublicKeys.ToPoint(key.ExportParameters(false).Q);
    }
}
