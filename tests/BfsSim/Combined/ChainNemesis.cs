using System.Globalization;
using BfsCore;
using BfsCore.Messages;
using BfsCore.Model;
using BfsCore.Model.Configuration;
using BfsSim.Nodes;

namespace BfsSim.Combined;

/// <summary>
/// Schedules the extended changes among the <see cref="Nemesis"/>'s faults, and forgeries of them, which the
/// <see cref="AdminNode"/> must never find in force.
/// </summary>
internal sealed class ChainNemesis(World world, Fleet fleet, Nemesis nemesis, FeatureSet enabled, SimRandom random)
{
    // Ranges of numbered keys. Successors have their change's number, and clients their identifier.
    private const int AdministratorKeys = 200, InvitationKeys = 300, ThiefKey = 400;

    private const int RetryMicros = 40_000;

    /// <summary>More than the clocks ever jump.</summary>
    private const long DayNanos = 86_400_000_000_000;

    private int _administratorKeys = AdministratorKeys + 3;
    private int _invitationKeys = InvitationKeys;

    private ClusterConfig Members => world.Admin.Members;

    private LedgerClient? Newcomer => Array.Find(world.Clients, client => !client.IsMember);

    /// <summary>Before version 8 only a single administrator can change anything.</summary>
    public static Administrators DrawFounders(int firstVersion, SimRandom random) =>
        firstVersion >= ProtocolFeatures.ExtendedChanges && random.PerMille(600)
            ? new Administrators([.. Enumerable.Range(AdministratorKeys, 3).Select(Named)], 2)
            : Administrators.Single(NumberedKey.Of(AdministratorKeys).PublicKey);

    public void Begin()
    {
        Schedule(Feature.AddressChange, 1, Move);
        Schedule(Feature.SettingsChange, 2, ChangeSettings);
        Schedule(Feature.HandOver, 2, () => HandOver(byOperators: false));
        Schedule(Feature.OperatorOverride, 1, () => HandOver(byOperators: true));
        Schedule(Feature.Invitation, 2, Invite);
        Schedule(Feature.Withdrawal, 2, InviteInVain);
        Schedule(Feature.Forgery, 6, Forge);
        if (enabled.HasExtended)
        {
            nemesis.Attempt(0, SecureVersion);
        }
        if (enabled.HasExtended && enabled.Has(Feature.VersionSwitch))
        {
            nemesis.Attempt(0, nemesis.Upgrade);
        }
    }

    /// <summary>Earlier than most faults: changes are made in turn, and only while the cluster works.</summary>
    private void Schedule(Feature feature, int mostTimes, Func<bool> attempt)
    {
        for (int times = enabled.Has(feature) ? random.Between(1, mostTimes) : 0; times > 0; times--)
        {
            nemesis.Attempt(random.Below(world.Options.HealMicros / random.Choose(2, 8)), attempt, RetryMicros);
        }
    }

    /// <summary>A power failure may undo the switch to version 8 until a durable operation has followed it.</summary>
    private bool SecureVersion()
    {
        if (world.IsVersionDurable)
        {
            return true;
        }
        if (Array.Exists(world.Machines, m => m.IsUp && m.Replica.VersionInForce >= PromiseChecker.SafeVersion))
        {
            world.Clients[0].Invoke(RequestKind.Durable);
        }
        return false;
    }

    private static Administrator Named(int key) => new($"key {key}", NumberedKey.Of(key).PublicKey);

    /// <summary>The replica counts among the f until its host has restarted it at the new address.</summary>
    private bool Move()
    {
        if (!world.MayChange || nemesis.Victim(_ => true) is not { } machine)
        {
            return false;
        }
        world.Note($"replica {machine.Address} is to move");
        machine.Flaws |= Flaws.Retiring;
        nemesis.Change(ChangeOf.Address(new ReplicaId(machine.Address), World.MovedHost, 1), () =>
        {
            machine.Node.Install(Members);
            fleet.Restart(machine, cleanly: random.PerMille(700));
            machine.Flaws &= ~Flaws.Retiring;
            nemesis.Happened(Feature.AddressChange);
        });
        return true;
    }

    private bool ChangeSettings()
    {
        (string Name, int Value)[] choices =
        [
            ("windowSize", random.Between(1, world.Config.CheckpointPeriod)),
            ("viewChangeTimeoutMillis", random.Between(200, 400)),
            ("viewRotationCheckpoints", random.Choose(0, 4, 8)),
            ("keyRefreshMillis", random.Choose(0, 1_000, 4_000)),
            ("maxClockSkewMillis", random.Choose(8_000, 12_000)),
            ("digestReplyThresholdBytes", random.Choose(0, 32, 4_096)),
        ];
        int first = random.Below(choices.Length);
        return TryChange(Feature.SettingsChange, ChangeOf.Settings([.. choices
            .Where((_, i) => i == first || random.PerMille(300))
            .Select(choice => new Setting(choice.Name, choice.Value.ToString(CultureInfo.InvariantCulture)))]));
    }

    /// <summary>To new keys only. Seven make a change that no basic query has room for.</summary>
    private bool HandOver(bool byOperators)
    {
        if (!world.MayChange)
        {
            return false;
        }
        int count = random.Choose(1, 2, 3, Administrators.MaxCount);
        var successors = new Administrators(
            [.. Enumerable.Range(_administratorKeys, count).Select(Named)], random.Between(1, count));
        _administratorKeys += count;
        return TryChange(byOperators ? Feature.OperatorOverride : Feature.HandOver,
            ChangeOf.Administrators(successors, byOperators));
    }

    private bool TryChange(Feature feature, MemberChange change)
    {
        if (!world.MayChange)
        {
            return false;
        }
        nemesis.Change(change, () => nemesis.Happened(feature));
        return true;
    }

    private MemberChange DrawInvitation(long expiresNanos) => ChangeOf.Invitation(
        Newcomer is { } client && random.PerMille(700)
            ? new MemberChange { Number = 0, Principal = client.Id.Value, Name = "invited", AllowedUids = [1000] }
            : nemesis.Successor(random.Choose(world.Machines)),
        NumberedKey.Of(_invitationKeys++).PublicKey, expiresNanos);

    private bool Invite()
    {
        if (!world.MayChange)
        {
            return false;
        }
        MemberChange invitation = DrawInvitation(SimNode.WallStartNanos + DayNanos);
        nemesis.Change(invitation, () =>
            nemesis.Attempt(random.Choose(0, random.Below(50_000)), () => Accept(invitation), RetryMicros));
        return true;
    }

    private bool Accept(MemberChange invitation)
    {
        if (!world.Admin.IsIdle)
        {
            return false;
        }
        if (Members.FindInvitation(invitation.InvitationKey.Span) is null)
        {
            // Another change has made it void.
            return Invite();
        }
        if (invitation.Principal >= Limits.FirstClientId)
        {
            LedgerClient client = Newcomer!;
            client.IsMember = true;
            return TryChange(Feature.Invitation, ChangeOf.Acceptance(invitation, client.PublicKey));
        }
        Machine machine = world.Machines[invitation.Principal];
        if (!fleet.Tolerates(machine))
        {
            return random.PerMille(200) && Invite();
        }
        nemesis.Replace(machine, ChangeOf.Acceptance(invitation, nemesis.Successor(machine).PublicKey),
            () => nemesis.Happened(Feature.Invitation));
        return true;
    }

    /// <summary>An invitation that expires about when it is accepted, or has long expired, is withdrawn.</summary>
    private bool InviteInVain()
    {
        if (!world.MayChange)
        {
            return false;
        }
        long soon = SimNode.WallStartNanos + nemesis.ClockOffsetNanos
            + (1000 * (world.Events.NowMicros + random.Below(random.Choose(20_000, 300_000))));
        bool isOver = random.PerMille(400);
        MemberChange invitation = DrawInvitation(isOver ? SimNode.WallStartNanos - DayNanos : soon);
        nemesis.Change(invitation, () =>
        {
            if (isOver)
            {
                SendForgery(Acceptance(invitation));
            }
            else if (invitation.Principal >= Limits.FirstClientId && Newcomer is { } client)
            {
                world.Admin.Propose(ChangeOf.Acceptance(invitation, client.PublicKey), () => client.IsMember = true);
            }
            world.Admin.Propose(ChangeOf.Withdrawal(invitation.Principal), () => { },
                delayMicros: random.Below(random.Choose(1_000, 100_000)));
            nemesis.Happened(Feature.Withdrawal);
        });
        return true;
    }

    /// <summary>Each would be the next change, were it authorized.</summary>
    private bool Forge()
    {
        if (!world.IsVersionDurable)
        {
            return false;
        }
        var thief = new Administrators([Named(ThiefKey)], 1);
        MemberChange revocation = new MemberChange { Number = 0, Principal = world.Clients[0].Id.Value }
            .ProposedTo(Members);
        MemberChange takeOver = ChangeOf.Administrators(thief).ProposedTo(Members);
        MemberChange coup = ChangeOf.Administrators(thief, byOperators: true).ProposedTo(Members);
        Signers operators = coup.SignersIn(Members);
        List<MemberChange> forgeries =
        [
            AdminNode.Sign(takeOver, Members.Administrators.Keys.Index().Take(Members.Administrators.Threshold - 1)),
            AdminNode.Sign(coup, operators.Keys.Index().Take(operators.Needed - 1)),
            AdminNode.Sign(coup, Enumerable.Repeat(operators.Keys[0], operators.Needed).Index()),
            .. Members.Changes.Where(change => change.Kind == ChangeKind.Invitation && HasEnded(change))
                .Select(Acceptance),
            // Without proof that the new key is the sender's.
            .. Members.Invitations.Select(Acceptance).Select(change => change.With([change.Signatures[0]])),
        ];
        if (Members.Changes.Any(change => change.Kind == ChangeKind.Administrators))
        {
            forgeries.Add(AdminNode.Sign(takeOver, world.Config.Administrators.Keys.Index()));
            forgeries.Add(AdminNode.Sign(revocation with { Cluster = default },
                world.Config.Administrators.Keys.Index().Take(1)));
        }
        forgeries.ForEach(SendForgery);
        return nemesis.Happened(Feature.Forgery);
    }

    /// <summary>Does not rely on the members alone: whether they end an invitation is what is tested.</summary>
    private bool HasEnded(MemberChange invitation) => Members.FindInvitation(invitation.InvitationKey.Span) is null
        || Members.Changes.Any(later => later.Number > invitation.Number && later.Principal == invitation.Principal);

    private MemberChange Acceptance(MemberChange invitation) => AdminNode.Sign(
        ChangeOf.Acceptance(invitation, NumberedKey.Of(ThiefKey).PublicKey).ProposedTo(Members),
        [(0, new Administrator("invitation", invitation.InvitationKey)), (1, Named(ThiefKey))]);

    /// <summary>A liar also requests it in its own name, past the checks of those who would propose it.</summary>
    private void SendForgery(MemberChange change)
    {
        world.Note($"forgery of change {change.Number}: {change.Kind}");
        world.Admin.Send(change);
        if (Array.Find(world.Machines, machine => machine.Has(Flaws.Lies)) is not { Address: var liar })
        {
            return;
        }
        byte[] request = RetiredKey.RequestOf(world, liar, counter: 1UL << 40, MemberRequest.Write(change.Bytes.Span));
        world.Network.CarryToReplicas(liar, request);
    }
}
