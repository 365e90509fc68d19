using System.Diagnostics;
using BfsClient.Commands.Misbehavior;
using BfsCore;
using BfsCore.Host;
using BfsCore.Messages;
using BfsCore.Messages.Misbehavior;
using BfsCore.Net.Calls;
using BfsCore.Platform.Logging;
using Microsoft.Extensions.Logging;

namespace BfsTests.Misbehavior;

/// <summary>How accusations are weighed, worded, sent and stored.</summary>
public sealed class VerdictTests
{
    private const long Second = 1_000_000_000, Minute = 60 * Second;
    private const int Laptop = Limits.FirstClientId;

    /// <summary>12:00 UTC.</summary>
    private const long Now = 1_700_049_600 * Second;

    private static readonly ClusterConfig s_config = new()
    {
        Replicas = [.. Enumerable.Range(0, 4).Select(i =>
            new ReplicaInfo(new ReplicaId(i), "host", 7000 + i, new byte[] { 4, (byte)i, 0, 0, 0 }))],
        Clients = [new ClientInfo(new ClientId(Laptop), "lap\ntop", new byte[1], false, [])],
    };

    private static readonly Accusation s_votes =
        new(2, 2, Offense.ConflictingVote, 14, Now - (118 * Minute), Now - (100 * Minute));

    private static readonly Accusation s_answers = s_votes with { Offense = Offense.WrongAnswer };

    [Fact]
    public void One_replica_claims_and_two_confirm_with_figures_that_a_liar_cannot_inflate()
    {
        Accusation inflated = s_votes with { Count = 1_000_000, FirstNanos = Now - (900 * Minute), LastNanos = Now };
        Assert.False(Only(Says(0, inflated, inflated)).IsConfirmed);

        Charge charge = Only(Says(0, inflated), Says(1, s_votes));
        Assert.Equal((true, 14L, s_votes.FirstNanos, s_votes.LastNanos),
            (charge.IsConfirmed, charge.Count, charge.FirstNanos, charge.LastNanos));
    }

    [Fact]
    public void Unauthenticated_evidence_and_restored_counts_confirm_nothing()
    {
        Accusation[] weak = [.. Enum.GetValues<Offense>().Select(offense =>
            s_votes with { Offense = offense, IsRestored = offense.IsProvable() })];
        var verdict = new Verdict(s_config, [Says(0, weak), Says(1, weak), null, Says(3, weak)],
            [new(new ClientId(Laptop), "/mnt", weak)], Now);

        Assert.Equal(Offenses.Count, verdict.Charges.Count);
        Assert.Empty(verdict.Faulty);
    }

    [Fact]
    public void A_replica_speaks_for_no_other_and_invents_no_report_of_a_client()
    {
        int[] witnesses = [1, 3, Laptop, Laptop];
        var lies = new ReplicaTestimony([.. witnesses.Select(witness => new Claim(witness, s_votes))], new long[4]);

        Assert.Empty(new Verdict(s_config, [lies], [], Now).Charges);
    }

    [Fact]
    public void Any_number_of_clients_with_one_replica_only_claim()
    {
        Claim[] reports = [.. Enumerable.Range(Laptop, 40).Select(client => new Claim(client, s_answers))];
        var relay = new ReplicaTestimony(reports, new long[4]);

        Charge charge = Only(relay with { Claims = [new Claim(0, s_answers), .. reports] }, relay, relay, relay);
        Assert.Equal((false, 41), (charge.IsConfirmed, charge.Witnesses.Count));
    }

    [Fact]
    public void A_charge_ends_with_a_replacement_or_after_a_day()
    {
        Accusation ofPredecessor = s_votes with { KeyTag = 77 };
        Assert.Empty(new Verdict(s_config, [Says(0, ofPredecessor), Says(1, ofPredecessor)], [], Now).Charges);

        long end = s_votes.LastNanos + Accusation.LifetimeNanos;
        Assert.Single(new Verdict(s_config, [Says(0, s_votes), Says(1, s_votes)], [], end).Faulty);
        Assert.Empty(new Verdict(s_config, [Says(0, s_votes), Says(1, s_votes)], [], end + 1).Charges);
    }

    [Fact]
    public void A_recovery_counts_on_the_word_of_two_and_after_as_long_as_the_misbehavior_lasted()
    {
        long[] recovered = [0, 0, s_votes.LastNanos + Minute, 0];
        ReplicaTestimony?[] replicas = [Says(0, s_votes), Says(1, s_votes), new([], recovered), null];
        Assert.Equal(ChargeState.Open, Only(replicas).State);

        replicas[3] = replicas[2];
        Assert.Equal([2], new Verdict(s_config, replicas, [], s_votes.LastNanos + (17 * Minute)).Faulty);
        Assert.Empty(new Verdict(s_config, replicas, [], s_votes.LastNanos + (18 * Minute)).Faulty);

        // One replica cannot revive it, but is heard.
        replicas[3] = Says(3, s_votes with { LastNanos = Now }) with { RecoveredNanos = recovered };
        Assert.Equal([(false, ChargeState.Open), (true, ChargeState.Ended)],
            new Verdict(s_config, replicas, [], Now).Charges.Select(c => (c.IsConfirmed, c.State)));
    }

    [Fact]
    public void The_text_says_what_happened_and_who_saw_it()
    {
        var text = new ChargeText(s_config, Now, TimeZoneInfo.Utc);
        Charge seen = new Verdict(s_config, [], [new(new ClientId(Laptop), "/mnt/\e", [s_answers])], Now).Charges[0];
        Assert.Equal(@"replica 2 gave 14 wrong answers since 10:02 (confirmed; seen by the mount on /mnt/\033)",
            text.Describe(seen));
        Assert.Contains("bfs recover 2", text.Advise(seen));

        var relay = new ReplicaTestimony([new Claim(Laptop, s_answers)], [0, 0, Now - Minute, 0]);
        Assert.Equal("replica 2 gave 14 wrong answers from 10:02 to 10:20 (not confirmed; claimed by client "
            + $"{Laptop} \"lap\\012top\"); replica 2 was recovered at 11:59", text.Describe(Only(relay, relay)));
    }

    [Fact]
    public void A_liar_does_not_displace_the_claim_against_it_by_accusing_another()
    {
        var relay = new ReplicaTestimony([new Claim(Laptop, s_answers)], new long[4]);
        var report = new MisbehaviorReport(s_config,
            [relay, relay, Says(2, s_answers with { Accused = 0, KeyTag = 0 }), relay], [], Now);
        Assert.Contains("replica 2 gave 14 wrong answers", report.Cause);
        Assert.Contains("bfs recover 2", report.Remedy);
    }

    [Fact]
    public void Any_bytes_of_one_replica_make_a_report_that_confirms_nothing()
    {
        var random = new Random(1);
        var answer = new PackedTestimony(new byte[64 * ClaimCodec.ClaimBytes], new byte[4 * ClaimCodec.AgeBytes]);
        for (int round = 0; round < 200; round++)
        {
            random.NextBytes(answer.Claims);
            random.NextBytes(answer.Recoveries);
            for (int at = 0; at < answer.Claims.Length - ClaimCodec.ClaimBytes; at += ClaimCodec.ClaimBytes)
            {
                byte accused = (byte)random.Next(5);
                byte[] plausible = [0, 0, 0, 0, accused, (byte)random.Next(8), 0, 0, accused, 0, 0, 0];
                plausible.CopyTo(answer.Claims, at);
                answer.Claims[at + 23] &= 1;
            }
            var report = new MisbehaviorReport(s_config, [answer.Unpack(4, Now), Says(1)], [], Now);
            Assert.Equal(report.Charges.Count, report.ToJson().Length);

            Assert.Empty(report.Faulty);
            Assert.Contains("not confirmed", report.Cause);
        }
    }

    [Fact]
    public void Times_travel_as_ages_and_the_layout_is_frozen()
    {
        byte[] report = new byte[ClientReport.MaxBytes];
        int size = ClientReport.Write(report, 9, new ClientId(Laptop), [s_votes], Now);
        Assert.Equal("1b0000005800000009000000000000000004000000000000", Convert.ToHexStringLower(report, 0, 24));
        Assert.Equal("0004000002010000020000000e00000040086c00808d5b00", Convert.ToHexStringLower(report, 56, 24));

        Assert.True(ClientReport.TryParse(report.AsSpan(0, size), out ClientReport parsed));
        Assert.Equal(s_votes with { FirstNanos = 2 * Minute, LastNanos = 20 * Minute },
            Assert.Single(ClaimCodec.ReadAll(parsed.Claims, 4, 120 * Minute)).Accusation);
    }

    [Fact]
    public void The_file_keeps_claims_and_tolerates_damage()
    {
        DirectoryInfo directory = Directory.CreateTempSubdirectory();
        try
        {
            var file = new AccusationFile(directory.FullName, 4);
            Assert.Empty(file.Load(Now));
            Assert.True(file.TrySave([new Claim(0, s_votes)], Now));
            Assert.Equal([new Claim(0, s_votes)], file.Load(Now + Minute));

            File.WriteAllText(Path.Combine(directory.FullName, AccusationFile.Name), "not what was saved, but longer");
            Assert.Empty(file.Load(Now));

            // Opening a FIFO would block the replica's start.
            File.Delete(Path.Combine(directory.FullName, AccusationFile.Name));
            using Process mkfifo = Process.Start("mkfifo", [Path.Combine(directory.FullName, AccusationFile.Name)]);
            mkfifo.WaitForExit();
            Assert.Equal((0, 0), (mkfifo.ExitCode, file.Load(Now).Count));
        }
        finally
        {
            directory.Delete(recursive: true);
        }
    }

    [Fact]
    public void A_day_of_accusations_takes_a_few_lines_of_the_log()
    {
        using var lines = new StringWriter();
        var log = new AccusationLog(new TextLogger(lines, LogLevel.Information));
        for (long second = 1; second <= 24 * 3600; second += 5)
        {
            log.Write([s_votes with { Count = second }], Now + (second * Second));
            log.Write(s_answers with { Accused = (int)(second % 4), Count = second }, new ClientId(Laptop),
                Now + (second * Second));
        }

        Assert.Contains("replica 2 cast 1 conflicting vote since", lines.ToString());
        Assert.Contains($"claims client {Laptop}", lines.ToString());
        Assert.InRange(lines.ToString().Count(c => c == '\n'), 2 * 24, 2 * 35);
    }

    private static ReplicaTestimony Says(int replica, params Accusation[] accusations) =>
        new([.. accusations.Select(accusation => new Claim(replica, accusation))], new long[4]);

    private static Charge Only(params ReplicaTestimony?[] replicas) =>
        Assert.Single(new Verdict(s_config, replicas, [], Now).Charges);
}
