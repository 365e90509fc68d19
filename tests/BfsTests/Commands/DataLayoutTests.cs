using BfsClient.Commands;
using BfsClient.Commands.Members;
using BfsClient.Commands.Settings;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Membership;
using BfsCore.Membership.Joining;
using BfsCore.Model.Configuration;

namespace BfsTests.Commands;

/// <summary>Choosing how a drive stores large files.</summary>
public sealed class DataLayoutTests : IDisposable
{
    private readonly TempDirectory _temp = new();

    private ClusterDirectory Cluster => new(_temp.File("cluster"));

    public void Dispose() => _temp.Dispose();

    [Theory]
    [InlineData("", 1)]
    [InlineData("--tolerate crashes", 1)]
    [InlineData("--data coded", 2)]
    [InlineData("--data coded --replicas 7", 3)]
    [InlineData("--data pages", 0)]
    [InlineData("--no-rep", 0)]
    [InlineData("--bft-pk", 0)]
    public void A_new_drive_has_copies_unless_it_chooses_or_cannot(string options, int dataFragments)
    {
        Assert.Equal((0, ""), Run($"init --port 7000 {options}"));
        Assert.Equal(dataFragments, ClusterFile.Read(Cluster.ClusterFile).DataFragments);
    }

    [Fact]
    public void A_cluster_of_another_service_has_no_chunks() =>
        Assert.Equal(DataLayout.Pages, LocalCluster.Ensure(Cluster.Path).Data);

    [Theory]
    [InlineData("init --data code", "--data takes \"copies\"")]
    [InlineData("init --data coded --tolerate crashes", "leave out --data coded or --tolerate crashes")]
    [InlineData("create --hosts 127.0.0.1 --data coded --tolerate crashes", "cannot code its data")]
    [InlineData("init --data coded --replicas 3", "add --tolerate crashes, and leave out --data coded")]
    [InlineData("init --data copies --no-rep", "leave out --data")]
    [InlineData("init --data coded --bft-pk", "leave out --data")]
    public void A_refused_layout_says_what_to_do(string command, string advice)
    {
        (int exitCode, string error) = Run(command);
        Assert.Equal(2, exitCode);
        Assert.Contains(advice, error, StringComparison.Ordinal);
        Assert.False(Directory.Exists(Cluster.Path));
    }

    [Fact]
    public void The_invitation_and_the_fingerprint_carry_the_layout()
    {
        using var key = MemberInvitation.KeyOf([1]);
        HashSet<string> fingerprints = [];
        foreach (DataLayout layout in Enum.GetValues<DataLayout>())
        {
            var sent = new FoundingInvitation
            {
                Secret = new byte[Invitation.SecretBytes],
                Expires = DateTimeOffset.FromUnixTimeSeconds(2_000_000_000),
                Plan = new ClusterPlan { Clients = 0, SpareClients = 8, Data = layout },
                SharedRoot = true,
                Administrator = key.PublicKey,
            };
            FoundingInvitation read = Assert.IsType<FoundingInvitation>(Invitation.Decode(sent.Encode()));
            ClusterConfig cluster =
                read.Cluster([.. Enumerable.Repeat(key.PublicKey, 4)], Administrators.Single(key.PublicKey));
            Assert.Equal((layout, FaultModel.Byzantine, true), (cluster.Data, cluster.Tolerates, cluster.SharedRoot));
            Assert.True(fingerprints.Add(ClusterFingerprint.Text(cluster)));
        }
    }

    [Fact]
    public void The_setting_is_typed_and_shown_in_words_and_changed_by_number()
    {
        ClusterConfig config = ClusterFounder.Create(Cluster, new ClusterPlan { Data = DataLayout.Copies });
        Setting setting = SettingsInput.Parse("data", "Coded");
        Assert.Equal(new Setting("data", "2"), setting);
        Assert.Equal("set data to coded",
            ChangeText.Summary(config, ChangeOf.Settings([setting])));
        Assert.Equal("copies", ClusterFields.Report(config).Tunable["data"]);
        Assert.Contains("\"value\": \"copies\"", new SettingsTable(config, [], "data").ToJson(),
            StringComparison.Ordinal);
        Assert.Contains("it takes pages, copies or coded",
            Assert.ThrowsAny<CommandException>(() => SettingsInput.Parse("data", "2")).Message,
            StringComparison.Ordinal);
    }

    private (int ExitCode, string Error) Run(string command)
    {
        using var error = new StringWriter();
        string[] words =
            ["cluster", .. command.Split(' ', StringSplitOptions.RemoveEmptyEntries), "--cluster", Cluster.Path];
        return (CommandTree.Run(words, TextWriter.Null, error), error.ToString());
    }
}
