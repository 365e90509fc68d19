using System.Collections.Concurrent;
using System.Text;
using BfsClient.Commands.Joining;
using BfsCore;
using BfsCore.Crypto;
using BfsCore.Hosting;
using BfsCore.Membership.Joining;
using BfsCore.Model.Configuration;

namespace BfsTests.Joining;

/// <summary>How the holder of an invitation gets the members, from honest and from lying replicas.</summary>
public sealed class WelcomeTests : IDisposable
{
    private const long ExpiresNanos = 1_000;

    private readonly byte[] _secret = new byte[Invitation.SecretBytes];
    private readonly KeySigner _administrator = MemberInvitation.KeyOf([1]);
    private readonly KeySigner _newcomer = MemberInvitation.KeyOf([2]);
    private readonly KeySigner _key;
    private readonly ClusterConfig _founding;
    private readonly ClusterConfig _invited;
    private readonly ConcurrentQueue<(byte[] Query, byte[] Answer)> _traffic = [];

    public WelcomeTests()
    {
        _key = MemberInvitation.KeyOf(_secret);
        _founding = ClusterFounder.Describe(new ClusterPlan { Clients = 0, SpareClients = 64 },
            id => MemberInvitation.KeyOf([3, (byte)id.Value]).PublicKey, _ => []) with
        {
            Administrator = _administrator.PublicKey,
            DatagramBytes = 512,
        };
        _invited = Invite(Enumerable.Range(1030, 30).Aggregate(_founding, (members, id) =>
            Make(members, Client(id) with { PublicKey = _administrator.PublicKey })));
    }

    [Fact]
    public async Task One_honest_replica_is_enough_and_the_network_reads_nothing()
    {
        ClusterConfig otherFile = (_founding with { Encryption = Encryption.Never }).After(_invited.Changes);
        ClusterConfig otherChain = Invite(_founding);
        Assert.All(await AskAsync(_key, 0, otherFile, otherChain),
            result => Assert.Equal((WelcomeState.Open, null), (result.State, result.Members)));

        ClusterConfig members = (await AskAsync(_key, 0, otherFile, otherChain, _invited))[^1].Members!;

        Assert.Equal((ClusterFingerprint.Of(_invited), _invited.LastDigest),
            (ClusterFingerprint.Of(members), members.LastDigest));
        Assert.All(_traffic, datagrams =>
        {
            Assert.InRange(datagrams.Answer.Length, 0, Math.Min(datagrams.Query.Length, _founding.DatagramBytes));
            Assert.DoesNotContain("laptop", Encoding.Latin1.GetString(datagrams.Answer));
        });
    }

    [Fact]
    public void A_chain_with_a_damaged_signature_or_cut_anywhere_is_refused()
    {
        var invitation = MemberInvitation.For(_invited, _invited.Changes[^1], _secret);
        byte[] bytes = Welcome.Write(_invited, out int[] ends);
        Assert.NotNull(Welcome.Read(bytes, invitation));
        Assert.All([0, 3, 100, ends[0] - 1, ends[^2], ends[^1] - 1],
            end => Assert.Null(Welcome.Read(bytes.AsMemory(0, end), invitation)));
        bytes[ends[0] - 1] ^= 1;
        Assert.Null(Welcome.Read(bytes, invitation));
    }

    [Fact]
    public async Task A_closed_invitation_gets_its_reason_and_no_members()
    {
        ClusterConfig used = _invited.Then([ChangeOf.Acceptance(_invited.Changes[^1], _newcomer.PublicKey)
            .ProposedTo(_invited).SignedBy(_invited, _key).SignedBy(_invited, _newcomer)]);
        ClusterConfig withdrawn = Make(_invited, ChangeOf.Withdrawal(1024));

        Assert.Contains("used already", await ExplainAsync(_key, 0, used, used, withdrawn));
        Assert.Contains("withdrawn", await ExplainAsync(_key, 0, withdrawn));
        Assert.Contains("expired", await ExplainAsync(_key, ExpiresNanos, _invited));
        Assert.Contains("do not know", await ExplainAsync(_newcomer, 0, _invited));
        Assert.Contains("says that the invitation is used", await ExplainAsync(_key, 0, used, _founding, withdrawn));
    }

    [Theory]
    [InlineData(FaultModel.Byzantine, 4)]
    [InlineData(FaultModel.Crashes, 3)]
    [InlineData(FaultModel.Crashes, 5)]
    public void The_reason_is_given_while_f_replicas_are_down(FaultModel tolerates, int replicas)
    {
        ClusterConfig members = ClusterFounder.Describe(
            new ClusterPlan { Tolerates = tolerates, Replicas = replicas, Clients = 0, SpareClients = 64 },
            id => MemberInvitation.KeyOf([3, (byte)id.Value]).PublicKey, _ => []);
        var invitation = MemberInvitation.For(members, _invited.Changes[^1], _secret);

        Assert.Contains("used already", WelcomeFailure.Explain(invitation, [.. invitation.Contacts.Select(
            (contact, i) => new WelcomeResult(contact, i < members.F ? null : WelcomeState.Used))]));
    }

    public void Dispose() => Array.ForEach([_administrator, _newcomer, _key], key => key.Dispose());

    private static MemberChange Client(int id) => new() { Number = 0, Principal = id, Name = $"laptop-{id}" };

    private ClusterConfig Invite(ClusterConfig members) =>
        Make(members, ChangeOf.Invitation(Client(1024), _key.PublicKey, ExpiresNanos));

    private ClusterConfig Make(ClusterConfig members, MemberChange draft) =>
        members.Then([draft.ProposedTo(members).SignedBy(members, _administrator)]);

    private async Task<string> ExplainAsync(KeySigner key, long nowNanos, params ClusterConfig[] replicas) =>
        WelcomeFailure.Explain(new MemberInvitation(_secret, [], []), await AskAsync(key, nowNanos, replicas));

    /// <param name="replicas">What each replica takes for the members.</param>
    private async Task<IReadOnlyList<WelcomeResult>> AskAsync(KeySigner key, long nowNanos,
        params ClusterConfig[] replicas)
    {
        AnsweringPort[] ports = [.. replicas.Select(members => Serve(members, nowNanos))];
        try
        {
            MemberInvitation invitation = MemberInvitation.For(_invited, _invited.Changes[^1], _secret) with
            {
                Contacts = [.. ports.Select(port => port.Replica)],
            };
            return await new WelcomeDownload(invitation, key, TimeSpan.FromSeconds(30)).RunAsync();
        }
        finally
        {
            Array.ForEach(ports, port => port.Dispose());
        }
    }

    private AnsweringPort Serve(ClusterConfig members, long nowNanos)
    {
        var desk = new WelcomeDesk();
        return new AnsweringPort(_founding.Replicas[0] with { Port = 0 }, query =>
        {
            byte[] answer = desk.TryAnswer(query, members, nowNanos)!;
            _traffic.Enqueue((query, answer));
            return answer;
        });
    }
}
