using BfsClient.Admin.Terminal;
using BfsCore;
using BfsCore.Crypto;
using BfsCore.Hosting;

namespace BfsClient.Admin.Replicas;

/// <summary>
/// The one way in which commands change the signed chain: checks a change, shows its effect, signs it with the keys
/// that are here, and submits it or prints it as a proposal. All failures are <see cref="CommandException"/>s.
/// </summary>
internal sealed class MemberChanges(ClusterDirectory directory, Caution caution = default)
{
    public const string ProposalPrefix = "bfs-proposal-";

    /// <summary>How long to wait for the replicas' confirmation.</summary>
    public TimeSpan Timeout { get; init; } = TimeSpan.FromSeconds(20);

    /// <summary>Further lines about a change that is shown, from what only the drive knows.</summary>
    public Func<MemberChange, IEnumerable<string>> Effects { get; init; } = _ => [];

    /// <summary>The members as the replicas know them, asked for once.</summary>
    public ClusterConfig Members { get => field ??= Refresh(); private set; }

    /// <summary>The proposal that was printed because signatures are missing; null if there was none.</summary>
    public MemberChange? Proposed { get; private set; }

    public static long NowNanos => (DateTime.UtcNow - DateTime.UnixEpoch).Ticks * TimeSpan.NanosecondsPerTick;

    /// <summary>The next place for a client that is neither used, revoked nor invited.</summary>
    public ClientId FreeClient() => Members.FreeClientPlace(NowNanos)?.Id ?? throw new CommandException(
        "this cluster has no place for another client: make one with more (bfs cluster init --clients) and copy the "
        + "files");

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
        // A key is written only when nothing objects any more, so the checks get a stand-in.
        MemberChange change = Propose(withPublicKey(keyFile is null ? default : StandInKey()));
        using var keys = new SigningKeys(directory, Members, change, signers);
        keys.Require();
        if (caution.DryRun)
        {
            Show(change, showsKey: keyFile is null);
        }
        if (!Clear(change, keys))
        {
            return null;
        }
        string? pending = null;
        if (keyFile is not null)
        {
            (pending, byte[] publicKey) = PendingKeys.Create(keyFile, Members);
            change = Propose(withPublicKey(publicKey));
        }
        change = keys.Sign(change);
        if (change.SignersIn(Members).Missing(change) > 0)
        {
            Show(change);
        }
        return Finish(change, pending, keyFile);
    }

    /// <summary>Shows a proposal, adds this machine's signatures, and submits it if it is complete.</summary>
    /// <param name="agrees">Asked last, before anything is signed.</param>
    /// <returns>The change if it is in force, also if it was before; otherwise null.</returns>
    public MemberChange? Sign(MemberChange proposal, Func<bool> agrees)
    {
        if (proposal.RefusalIn(Members, NowNanos) is { Reason: not RefusalReason.TooFewSignatures } refusal)
        {
            if (refusal.Reason != RefusalReason.AlreadyMade)
            {
                throw new CommandException(refusal.Reason == RefusalReason.Outdated
                    ? $"this proposal is outdated: {Successor(proposal)}. Ask its author to run the command again"
                    : refusal.Message);
            }
            Output.Say($"this proposal is in force already, as change {proposal.Number}");
            return null;
        }
        Show(proposal);
        Output.Say(ChangeText.Signatures(Members, proposal));
        using var keys = new SigningKeys(directory, Members, proposal, []);
        // A complete proposal needs no key: its submission may have timed out.
        if (proposal.SignersIn(Members).Missing(proposal) > 0 && !caution.DryRun)
        {
            keys.Require();
        }
        if (!Clear(proposal, keys))
        {
            return null;
        }
        if (keys.Sign(proposal) is var signed && signed.SignersIn(Members) is var signers
            && signers.Missing(signed) is > 0 and var missing && missing == signers.Missing(proposal))
        {
            throw new CommandException("the key on this machine has signed already: pass the proposal on to another "
                + "of those named above");
        }
        return agrees() ? Finish(signed, null, null) : throw new CommandException("nothing was signed");
    }

    private void Show(MemberChange change, bool showsKey = true)
    {
        ChangeText.Print(Members, change, showsKey);
        foreach (string line in Effects(change))
        {
            Output.Say($"  {line}");
        }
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
                Output.Warn("warning: a power failure has undone these changes, and the invitation has expired since. "
                    + "Invite that machine again, and repeat the others:"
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

    private MemberChange Propose(MemberChange draft)
    {
        // First, since a draft that is too large cannot be encoded.
        if (draft.FirstProblem(Members) is { } problem)
        {
            throw new CommandException(problem);
        }
        MemberChange change = draft.ProposedTo(Members);
        return change.RefusalIn(Members, NowNanos) is { Reason: not RefusalReason.TooFewSignatures } refusal
            ? throw new CommandException(refusal.Message) : change;
    }

    /// <summary>Runs the guards; returns false if this is a dry run, which ends here.</summary>
    private bool Clear(MemberChange change, SigningKeys keys)
    {
        var risks = ChangeRisks.Of(Members, change);
        if (caution.DryRun && risks.Remainder is { } remainder)
        {
            Output.Say($"  {remainder}");
        }
        caution.Accept(risks.All);
        if (caution.DryRun)
        {
            int missing = keys.MissingAfter(change);
            Output.Say("dry run: nothing was changed. " + (missing == 0 ? "Without --dry-run it takes effect at once"
                : $"Without --dry-run it becomes a proposal that {missing} more must sign"));
        }
        return !caution.DryRun;
    }

    private MemberChange? Finish(MemberChange change, string? pending, string? keyFile)
    {
        string sign = $"bfs sign {PastedText.Encode(ProposalPrefix, change.Bytes.Span)}";
        string keyNote = pending is null ? ""
            : $"Keep {pending}: once the change is in force, \"bfs client list\" or any other administrator's "
                + $"command here renames it to {Path.GetFileName(keyFile)}.";
        if (change.SignersIn(Members).Missing(change) > 0)
        {
            Proposed = change;
            Output.Say($"{ChangeText.Signatures(Members, change)}\nNothing has changed yet. Pass this line on, to be "
                + $"run on the next signer's machine:\n\n{sign}" + (pending is null ? "" : $"\n\n{keyNote}"));
            return null;
        }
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
            Members = ClusterFile.Read(directory.ClusterFile);
            PendingKeys.Settle(directory, Members);
            throw new CommandException(e.Reason != RefusalReason.Outdated ? e.Message
                : $"nothing was changed: {Successor(change)}. Run the command again if it is still needed", e);
        }
        PendingKeys.SettleConfirmed(directory, Members);
        return pending is null || !File.Exists(pending) ? change : throw new CommandException(
            $"the change is in force, but its key could not be renamed: move {pending} to {keyFile}");
    }

    /// <summary>Names the change that has taken another's number.</summary>
    private string Successor(MemberChange lost) =>
        Members.FindChange(lost.Number) is { } first
            ? $"another change came first ({ChangeText.Summary(Members.After(
                Members.Changes.Where(c => c.Number < first.Number)), first)})"
            : "it does not follow the last change that the replicas know";

    private static byte[] StandInKey()
    {
        using var key = P256.NewSigner();
        return PublicKeys.ToPoint(key.ExportParameters(false).Q);
    }
}
