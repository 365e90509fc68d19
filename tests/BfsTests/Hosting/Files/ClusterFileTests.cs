using System.Text;
using System.Text.Json.Nodes;
using BfsCore;
using BfsCore.Crypto;
using BfsCore.Hosting;
using BfsCore.Membership;
using BfsTests.Replication;

namespace BfsTests.Hosting.Files;

/// <summary>
/// The cluster file: what is written is read back, and every damage is refused with its place and name.
/// </summary>
public sealed class ClusterFileTests : IDisposable
{
    private readonly TempDirectory _temp = new();
    private readonly ClusterDirectory _directory;

    public ClusterFileTests() => _directory = new ClusterDirectory(_temp.File("cluster"));

    public void Dispose() => _temp.Dispose();

    [Fact]
    public void A_new_cluster_is_read_back_as_it_was_made()
    {
        ClusterConfig made =
            ClusterFounder.Create(_directory, new ClusterPlan { Replicas = 7, BasePort = 9000, Clients = 3 });
        ClusterConfig read = ClusterFile.Read(_directory.ClusterFile);
        Assert.Equal((7, 2, 5), (read.N, read.F, read.Quorum));
        for (int i = 0; i < 7; i++)
        {
            Assert.Equal((i, "127.0.0.1", 9000 + i),
                (read.Replicas[i].Id.Value, read.Replicas[i].Host, read.Replicas[i].Port));
            Assert.Equal(made.Replicas[i].PublicKey.ToArray(), read.Replicas[i].PublicKey.ToArray());
        }
        Assert.Equal([1024, 1025, 1026], read.Clients.Select(c => c.Id.Value));
        var lists = new ClusterConfig { Replicas = [], Clients = [] };
        Assert.Equal(made.Administrator.ToArray(), read.Administrator.ToArray());
        Assert.Equal(
            made with { Replicas = lists.Replicas, Clients = lists.Clients, Administrator = default },
            read with { Replicas = lists.Replicas, Clients = lists.Clients, Administrator = default });
    }

    [Fact]
    public void Changes_of_the_members_beside_the_file_count()
    {
        ClusterConfig made = ClusterFounder.Create(_directory, new ClusterPlan { Clients = 2, SpareClients = 1 });
        using var administrator = new KeySigner(
            KeyFiles.Read(_directory.AdministratorKey, made.Administrator.Span), () => 0);
        var change = new MemberChange
        {
            Number = 1,
            Principal = 2,
            Host = "elsewhere",
            Port = 7102,
            PublicKey = made.Replicas[0].PublicKey,
        };
        MemberFiles.Keep(_directory, change.SignedBy(administrator));
        File.WriteAllText(Path.Combine(_directory.Members, "000002"), "somebody's notes");
        ClusterConfig read = ClusterFile.Read(_directory.ClusterFile);
        Assert.Equal(("elsewhere", 7102), (read.Replicas[2].Host, read.Replicas[2].Port));
        Assert.Equal(made.Identity(), read.Identity());
        Assert.Equal([true, true, false], read.Clients.Select(c => c.Exists));
        // The file holds the initial members.
        ClusterFile.Write(_directory.ClusterFile, read);
        Assert.Equal(made.Identity(), ClusterFile.Read(_directory.ClusterFile).Identity());
    }

    [Fact]
    public void The_groups_of_a_client_are_written_only_if_it_has_any()
    {
        ClusterConfig made = ClusterFounder.Create(_directory, new ClusterPlan { Clients = 1, SpareClients = 0 });
        Assert.DoesNotContain("allowedGids", File.ReadAllText(_directory.ClusterFile), StringComparison.Ordinal);
        ClusterFile.Write(_directory.ClusterFile,
            made with { Clients = [made.Clients[0] with { AllowedUids = [1000], AllowedGids = [5, 100] }] });
        Assert.Equal([5u, 100u], ClusterFile.Read(_directory.ClusterFile).Clients[0].AllowedGids);
    }

    /// <summary>Earlier releases refuse a field that they do not know.</summary>
    [Fact]
    public void SyncVotes_is_written_only_if_it_is_set()
    {
        ClusterFounder.Create(_directory, new ClusterPlan());
        string before = File.ReadAllText(_directory.ClusterFile);
        Assert.DoesNotContain("syncVotes", before, StringComparison.Ordinal);
        ClusterConfig read = ClusterFile.Read(_directory.ClusterFile);
        Assert.False(read.SyncVotes);
        ClusterFile.Write(_directory.ClusterFile, read);
        Assert.Equal(before, File.ReadAllText(_directory.ClusterFile));
    }

    /// <summary>The replicas, mounts and commands of one machine learn of a change at the same moment.</summary>
    [Fact]
    public void A_change_that_several_keep_at_once_is_there_for_each_of_them()
    {
        const int Keepers = 4;
        ClusterConfig made = ClusterFounder.Create(_directory, new ClusterPlan { Clients = 1 });
        using var administrator = new KeySigner(
            KeyFiles.Read(_directory.AdministratorKey, made.Administrator.Span), () => 0);
        int missing = 0;
        for (int number = 1; number <= 30; number++)
        {
            var change = new MemberChange { Number = number, Principal = Limits.FirstClientId }.SignedBy(administrator);
            var file = new FileInfo(Path.Combine(_directory.Members, $"{number:D6}"));
            using var together = new Barrier(Keepers);
            List<Thread> keepers = [.. Enumerable.Range(0, Keepers).Select(_ => new Thread(() =>
            {
                together.SignalAndWait();
                MemberFiles.Keep(_directory, change);
                Interlocked.Add(ref missing, new FileInfo(file.FullName) is { Exists: true, Length: > 0 } ? 0 : 1);
            }))];
            keepers.ForEach(keeper => keeper.Start());
            keepers.ForEach(keeper => keeper.Join());
        }
        Assert.Equal((0, 30), (missing, Directory.GetFiles(_directory.Members).Length));
    }

    /// <summary>Notepad's "UTF-8 with BOM", "UTF-16 LE" and "UTF-16 BE"; PowerShell's redirection.</summary>
    [Theory]
    [InlineData("utf-8")]
    [InlineData("utf-16")]
    [InlineData("utf-16BE")]
    public void A_file_saved_by_a_Windows_editor_is_read(string encoding)
    {
        ClusterConfig made = ClusterFounder.Create(_directory, new ClusterPlan());
        string text = File.ReadAllText(_directory.ClusterFile).ReplaceLineEndings("\r\n");
        File.WriteAllText(_directory.ClusterFile, text, Encoding.GetEncoding(encoding));
        Assert.True(File.ReadAllBytes(_directory.ClusterFile)[0] >= 0xEF);
        ClusterConfig read = ClusterFile.Read(_directory.ClusterFile);
        Assert.Equal(made.Replicas.Select(r => (r.Host, r.Port)), read.Replicas.Select(r => (r.Host, r.Port)));

        string key = _directory.ClientKey(read.Clients[0].Id);
        File.WriteAllText(key, File.ReadAllText(key).ReplaceLineEndings("\r\n"), Encoding.GetEncoding(encoding));
        FileSigner.ForClient(_directory, read, read.Clients[0].Id).Dispose();
    }

    [Fact]
    public void A_cluster_that_signs_is_made_without_what_only_recovery_needs()
    {
        ClusterConfig made = ClusterFounder.Create(_directory, new ClusterPlan { Mode = ClusterMode.BftPk });
        Assert.Equal((0, 0), (made.KeyRefreshMillis, made.WatchdogSeconds));
        Assert.Equal(ClusterMode.BftPk, ClusterFile.Read(_directory.ClusterFile).Mode);
        string text = File.ReadAllText(_directory.ClusterFile);
        File.WriteAllText(_directory.ClusterFile,
            text.Replace("\"watchdogSeconds\": 0", "\"watchdogSeconds\": 60", StringComparison.Ordinal));
        ClusterFileException refused = Assert.Throws<ClusterFileException>(() =>
            ClusterFile.Read(_directory.ClusterFile));
        Assert.Contains("BFT-PK has no recovery", refused.Message, StringComparison.Ordinal);
    }

    /// <summary>Clients send arguments to all replicas only where the primary has a link to spare (§5.1.5).</summary>
    [Theory]
    [InlineData(9 * 1024, "127.0.0.1")]
    [InlineData(9 * 1024, "localhost", "127.0.0.2", "::1", "127.0.0.1")]
    [InlineData(255, "10.1.2.3")]
    [InlineData(255, "127.0.0.1", "127.0.0.1", "127.0.0.1", "elsewhere.example")]
    public void Small_writes_are_inlined_on_one_machine(int threshold, params string[] hosts)
    {
        ClusterConfig made = ClusterFounder.Create(_directory, new ClusterPlan { Hosts = hosts });
        Assert.Equal(threshold, made.InlineThresholdBytes);
        // A full batch with one request more, and their digests, is one datagram.
        Assert.True(made.MaxBatchInlineBytes + made.InlineThresholdBytes
            + (made.MaxBatchRequests * 80) <= made.DatagramBytes);
    }

    [Fact]
    public void Values_other_than_the_defaults_are_kept()
    {
        ClusterConfig made =
            ClusterFounder.Create(_directory, new ClusterPlan { Replicas = 1, Mode = ClusterMode.NoRep }) with
            {
                MulticastGroup = "239.1.2.3:7100",
                DatagramBytes = 1400,
                CheckpointPeriod = 64,
                LogSize = 192,
                WindowSize = 2,
                InlineThresholdBytes = 100,
                DigestReplyThresholdBytes = 16,
                MaxBatchRequests = 5,
                MaxBatchInlineBytes = 1000,
                SlotsPerClient = 3,
                ReadOnlyOptimization = false,
                PreferredQuorums = false,
                TentativeExecution = false,
                PiggybackCommits = false,
                SyncVotes = true,
                OwnerUid = 1000,
                OwnerGid = uint.MaxValue,
                SharedRoot = true,
                FirstVersion = 8,
                MaxClockSkewMillis = 77,
                ServiceStateBytes = 2 << 20,
                ViewChangeTimeoutMillis = 99,
                ViewRotationCheckpoints = 7,
                ScrubPagesPerSecond = 11,
                ScrubHours = 15,
                TransferMegabytesPerSecond = 16,
                KeyRefreshMillis = 12_000,
                WatchdogSeconds = 13,
                RecoveryAlarmSeconds = 14,
            };
        ClusterFile.Write(_directory.ClusterFile, made);
        ClusterConfig read = ClusterFile.Read(_directory.ClusterFile);
        Assert.Equal(made with { Replicas = [], Clients = [] } with
        {
            Replicas = read.Replicas,
            Clients = read.Clients
        }, read);
    }

    [Fact]
    public void Settings_that_earlier_releases_lack_are_not_written_at_their_defaults()
    {
        ClusterFounder.Create(_directory, new ClusterPlan());
        Assert.DoesNotMatch("scrubHours|transferMegabytesPerSecond", File.ReadAllText(_directory.ClusterFile));
    }

    [Fact]
    public void An_existing_cluster_is_never_overwritten()
    {
        ClusterFounder.Create(_directory, new ClusterPlan());
        byte[] before = File.ReadAllBytes(_directory.ReplicaKey(new ReplicaId(0)));
        var e = Assert.Throws<ClusterFileException>(() => ClusterFounder.Create(_directory, new ClusterPlan()));
        Assert.Contains("there is a cluster already", e.Message, StringComparison.Ordinal);
        Assert.Equal(before, File.ReadAllBytes(_directory.ReplicaKey(new ReplicaId(0))));
    }

    [Theory]
    [InlineData(0)]
    [InlineData(3)]
    [InlineData(5)]
    [InlineData(67)]
    [InlineData(int.MaxValue)]
    public void A_cluster_has_3f_plus_1_replicas(int replicas)
    {
        Assert.Throws<ClusterFileException>(() =>
            ClusterFounder.Create(_directory, new ClusterPlan { Replicas = replicas }));
        Assert.False(Directory.Exists(_directory.Path));
    }

    public static TheoryData<string, Action<JsonObject>> Damages => new()
    {
        { "viewChangeTimeotMillis is not a known field", f => f["viewChangeTimeotMillis"] = 5 },
        { "replicas[1].prot is not a known field", f => f["replicas"]![1]!["prot"] = 5 },
        { "format is 3", f => f["format"] = 3 },
        { "format is 1", f => f["format"] = 1 },
        { "ownerUid must be a whole number from 0", f => f["ownerUid"] = -1 },
        { "format is missing", f => f.Remove("format") },
        { "replicas is missing", f => f.Remove("replicas") },
        { "replicas must be a list", f => f["replicas"] = 4 },
        { "replicas[0] must be an object", f => f["replicas"]![0] = 4 },
        { "replicas[2].port must be from 1 to 65535", f => f["replicas"]![2]!["port"] = 65536 },
        { "replicas[2].port must be a whole number", f => f["replicas"]![2]!["port"] = 1.5 },
        { "replicas[2].port must be a whole number", f => f["replicas"]![2]!["port"] = "7000" },
        { "replicas[3].host must name a machine", f => f["replicas"]![3]!["host"] = " " },
        { "replicas[3].publicKey must be a P-256 public key", f => f["replicas"]![3]!["publicKey"] = "AAAA" },
        { "replicas[3].publicKey must be a string of base64", f => f["replicas"]![3]!["publicKey"] = "?" },
        { "clients[0].allowedUids[1] must be a whole number", f =>
            f["clients"]![0]!["allowedUids"] = new JsonArray(1, -1) },
        { "clients[0].rootSquash must be true or false", f => f["clients"]![0]!["rootSquash"] = 1 },
        { "two replicas have the address", f =>
            f["replicas"]![1]!["port"] = f["replicas"]![0]!["port"]!.GetValue<int>() },
        { "replicas are numbered 0 to 3", f => f["replicas"]![1]!["id"] = 2 },
        { "3f+1 replicas", f => f["replicas"]!.AsArray().RemoveAt(3) },
        { "at least one client", f => f["clients"] = new JsonArray() },
        { "logSize (100) must be a multiple", f => f["logSize"] = 100 },
        { "mode must be \"bft\", \"bft-pk\" or \"no-rep\"", f => f["mode"] = "pk" },
        { "serviceStateBytes must be a multiple of 4096", f => f["serviceStateBytes"] = 5_000_000 },
        { "syncVotes must be true or false", f => f["syncVotes"] = "yes" },
        { "syncVotes needs durability \"disk\"", f => (f["syncVotes"], f["durability"]) = (true, "memory") },
    };

    [Theory]
    [MemberData(nameof(Damages))]
    public void Damage_is_refused_with_its_name(string message, Action<JsonObject> damage)
    {
        ClusterFounder.Create(_directory, new ClusterPlan());
        JsonObject file = JsonNode.Parse(File.ReadAllText(_directory.ClusterFile))!.AsObject();
        damage(file);
        File.WriteAllText(_directory.ClusterFile, file.ToJsonString());
        var e = Assert.Throws<ClusterFileException>(() => ClusterFile.Read(_directory.ClusterFile));
        Assert.Contains(_directory.ClusterFile, e.Message, StringComparison.Ordinal);
        Assert.Contains(message, e.Message, StringComparison.Ordinal);
    }

    /// <summary>People write a huge number for "never", and earlier releases ran with it.</summary>
    [Theory]
    [InlineData("digestReplyThresholdBytes", int.MaxValue)]
    [InlineData("maxClockSkewMillis", int.MaxValue)]
    [InlineData("viewChangeTimeoutMillis", int.MaxValue)]
    [InlineData("viewRotationCheckpoints", int.MaxValue)]
    [InlineData("keyRefreshMillis", int.MaxValue)]
    [InlineData("watchdogSeconds", int.MaxValue)]
    [InlineData("recoveryAlarmSeconds", int.MaxValue)]
    [InlineData("logSize", 16_384)]
    public void A_large_number_that_replicas_run_with_is_accepted(string field, int value)
    {
        ClusterConfig read = ReadWith(field, value);
        using var cluster = new InMemoryCluster(c => c with
        {
            DigestReplyThresholdBytes = read.DigestReplyThresholdBytes,
            MaxClockSkewMillis = read.MaxClockSkewMillis,
            ViewChangeTimeoutMillis = read.ViewChangeTimeoutMillis,
            ViewRotationCheckpoints = read.ViewRotationCheckpoints,
            KeyRefreshMillis = read.KeyRefreshMillis,
            WatchdogSeconds = read.WatchdogSeconds,
            RecoveryAlarmSeconds = read.RecoveryAlarmSeconds,
            LogSize = read.LogSize,
        });
        cluster.Start().Pass(1_000_000);
        Assert.NotNull(cluster.Invoke([(byte)'a', 0, 0]));
    }

    [Fact]
    public void An_unreplicated_server_has_no_log_to_limit() =>
        Assert.Equal(1 << 30, ReadWith("logSize", 1 << 30, new() { Replicas = 1, Mode = ClusterMode.NoRep }).LogSize);

    private ClusterConfig ReadWith(string field, int value, ClusterPlan? plan = null)
    {
        ClusterFounder.Create(_directory, plan ?? new ClusterPlan());
        JsonObject file = JsonNode.Parse(File.ReadAllText(_directory.ClusterFile))!.AsObject();
        file[field] = value;
        File.WriteAllText(_directory.ClusterFile, file.ToJsonString());
        return ClusterFile.Read(_directory.ClusterFile);
    }

    [Fact]
    public void A_key_of_another_curve_point_is_refused()
    {
        ClusterFounder.Create(_directory, new ClusterPlan());
        JsonObject file = JsonNode.Parse(File.ReadAllText(_directory.ClusterFile))!.AsObject();
        byte[] point = new byte[65];
        point[0] = 4;
        point[64] = 1;
        file["replicas"]![0]!["publicKey"] = Convert.ToBase64String(point);
        File.WriteAllText(_directory.ClusterFile, file.ToJsonString());
        Assert.Contains("must be a P-256 public key",
            Assert.Throws<ClusterFileException>(() => ClusterFile.Read(_directory.ClusterFile)).Message,
            StringComparison.Ordinal);
    }

    [Fact]
    public void A_field_that_is_there_twice_is_refused()
    {
        ClusterFounder.Create(_directory, new ClusterPlan());
        string text = File.ReadAllText(_directory.ClusterFile);
        File.WriteAllText(_directory.ClusterFile,
            text.Replace("\"logSize\"", "\"windowSize\"", StringComparison.Ordinal));
        Assert.Contains("windowSize is there twice",
            Assert.Throws<ClusterFileException>(() => ClusterFile.Read(_directory.ClusterFile)).Message,
            StringComparison.Ordinal);
    }

    /// <summary>Any bytes give a cluster or a message, never another exception (pitfall 25's rule for files).</summary>
    [Fact]
    [Trait("Category", "Slow")]
    public void Any_bytes_are_a_cluster_or_a_message()
    {
        ClusterFounder.Create(_directory, new ClusterPlan());
        byte[] original = File.ReadAllBytes(_directory.ClusterFile);
        var random = new Random(12);
        for (int i = 0; i < 2000; i++)
        {
            byte[] bytes = [.. original.AsSpan(0, i % 3 == 0 ? random.Next(original.Length) : original.Length)];
            for (int k = random.Next(4); k >= 0 && bytes.Length > 0; k--)
            {
                bytes[random.Next(bytes.Length)] = (byte)random.Next(256);
            }
            File.WriteAllBytes(_directory.ClusterFile, bytes);
            try
            {
                Assert.Null(ClusterFile.Read(_directory.ClusterFile).FirstProblem());
            }
            catch (ClusterFileException e)
            {
                Assert.Contains(_directory.ClusterFile, e.Message, StringComparison.Ordinal);
            }
        }
    }

    [Fact]
    public void A_missing_file_says_how_to_make_one()
    {
        var e = Assert.Throws<ClusterFileException>(() => ClusterFile.Read(_directory.ClusterFile));
        Assert.Contains("bfs cluster init", e.Message, StringComparison.Ordinal);
    }
}
