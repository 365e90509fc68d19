using System.Text.Json;
using BfsClient.Commands.Relays;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Messages.Misbehavior;
using BfsCore.Model.Configuration;
using BfsCore.Net.Calls;

namespace BfsClient.Commands.Misbehavior;

/// <summary>The <see cref="Verdict"/> as text and JSON. Each text is one line, and safe to print.</summary>
/// <param name="replicas">By replica; null if it did not answer.</param>
internal sealed class MisbehaviorReport(ClusterConfig config, IReadOnlyList<ReplicaTestimony?> replicas,
    IReadOnlyList<MountTestimony> mounts, long nowNanos)
{
    /// <summary>Ages on the wire end at 49 days, which also stands for never.</summary>
    private const long MaxRecoveryAgeNanos = 48 * 86_400 * 1_000_000_000L;

    private readonly Verdict _verdict = new(config, replicas, mounts, nowNanos);
    private readonly ChargeText _text = new(config, nowNanos, TimeZoneInfo.Local);

    public IReadOnlyList<Charge> Charges => _verdict.Charges;

    public IReadOnlyList<int> Faulty => _verdict.Faulty;

    /// <summary>The gravest charge against each replica, and how many more need attention.</summary>
    public string Cause => Pending.Length == 0 ? "no replica is accused of misbehavior"
        : string.Join("; ", Gravest.Select(_text.Describe))
            + (Pending.Length - Gravest.Length is > 0 and var more ? $", and {more} more (bfs status)" : "");

    /// <summary>What to do about them, or about the confirmed ones if any; null if none needs attention.</summary>
    public string? Remedy => Pending is [var first, ..]
        ? string.Join("; ", Gravest.Where(charge => charge.IsConfirmed == first.IsConfirmed).Select(_text.Advise))
        : null;

    /// <summary>A line for each charge that <see cref="Cause"/> does not name, even if it has ended.</summary>
    public IEnumerable<string> Notes => Charges.Except(Gravest).Select(_text.Describe);

    private Charge[] Pending => [.. Charges.Where(charge => charge.State != ChargeState.Ended)];

    /// <summary>One for each accused, or a liar could displace the charge against itself by accusing another.</summary>
    private Charge[] Gravest => [.. Pending.DistinctBy(charge => charge.Accused)];

    public static MisbehaviorReport None(ClusterConfig config) => new(config, [], [], 0);

    /// <summary>Asks the replicas, and the relays of this machine.</summary>
    public static async Task<MisbehaviorReport> AskAsync(ClusterDirectory directory, ClusterConfig config,
        TimeSpan timeout)
    {
        Task<ReplicaTestimony?[]> replicas = Task.WhenAll(config.Replicas.Select(async replica =>
            (await Questions.Testimony.AskAsync(config, replica, timeout))?.Unpack(config.N, ClockReport.WallNanos)));
        MountTestimony[] mounts = [.. (await LocalRelays.SnapshotsAsync(directory, config, timeout)).Select(relay =>
            new MountTestimony(new ClientId(relay.Client), relay.MountPoint, relay.Accusations))];
        return new MisbehaviorReport(config, await replicas, mounts, ClockReport.WallNanos);
    }

    /// <summary>When a replica's last recovery was ordered, as a correct replica confirms.</summary>
    /// <returns>Null if none does, or that is long ago.</returns>
    public DateTimeOffset? LastRecovery(int replica)
    {
        long nanos = replicas.OfType<ReplicaTestimony>().Select(testimony => testimony.RecoveredNanos[replica])
            .OrderDescending().ElementAtOrDefault(config.Quorums.Lying);
        return nanos > 0 && nowNanos - nanos < MaxRecoveryAgeNanos ? ChargeText.TimeOf(nanos) : null;
    }

    public string Describe(Charge charge) => _text.Describe(charge);

    public ChargeJson[] ToJson() => [.. Charges.Select(charge => new ChargeJson(charge.Accused, charge.Offense.Name(),
        charge.IsConfirmed, JsonNamingPolicy.CamelCase.ConvertName(charge.State.ToString()), charge.Count,
        ChargeText.TimeOf(charge.FirstNanos), ChargeText.TimeOf(charge.LastNanos), ChargeText.TimeOf(charge.EndsNanos),
        [.. charge.Witnesses.Select(ToJson)], _text.Describe(charge),
        charge.State == ChargeState.Ended ? null : _text.Advise(charge)))];

    private WitnessJson ToJson(Witness witness) => witness.Principal < config.N
        ? new WitnessJson(witness.Principal, Client: null, witness.MountPoint)
        : new WitnessJson(Replica: null, witness.Principal, witness.MountPoint);
}
