using BfsClient.Commands.Members;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Crypto;
using BfsCore.Hosting;
using BfsCore.Membership.Joining;
using BfsCore.Model.Configuration;

namespace BfsTests.Joining;

/// <summary>The text of invitations.</summary>
public sealed class InvitationTests
{
    [Theory]
    [InlineData("a.example", "b.example", "c.example", "d.example")]
    [InlineData("192.0.2.1", "2001:db8::1", "2001:DB8::2", "fe80::1%eth0")]
    [InlineData("host", "host", "ost", "ghost")]
    public void Invitations_are_short_and_survive_pasting(params string[] hosts)
    {
        FoundingInvitation founding = Founding(hosts);
        var member = new MemberInvitation(founding.Secret, new byte[16], [.. founding.Outline().Replicas.Take(3)]);
        foreach (Invitation invitation in new Invitation[] { founding, member })
        {
            string line = InvitationText.Command(invitation).Trim();
            Assert.InRange(line.Length, 0, invitation == member ? 160 : 230);
            string mailed = "> Run \"" + string.Join("\r\n> ", line.Chunk(37).Select(c => new string(c))) + "\".";
            Assert.Equal(invitation.Encode(), InvitationText.Parse(mailed.ToUpperInvariant()).Encode());
            Assert.Contains("cut off", Assert.Throws<CommandException>(() => InvitationText.Parse(line[..^9])).Message);
            Assert.Contains("mistyped", Assert.Throws<CommandException>(() =>
                InvitationText.Parse(line[..50] + (line[50] == 'a' ? 'b' : 'a') + line[51..])).Message);
        }
        var read = (FoundingInvitation)Invitation.Decode(founding.Encode())!;
        Assert.Equal(hosts, read.Plan.Hosts);
        Assert.Equal(founding.Plan with { Hosts = read.Plan.Hosts }, read.Plan);
        Assert.Equal(founding.Administrator, read.Administrator);
        Assert.Equal((founding.Expires, true), (read.Expires, read.SharedRoot));
        Assert.Equal(ProtocolVersion.Generation,
            read.Cluster([.. hosts.Select(_ => read.Administrator)], Administrators.None).FirstVersion);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Founders_learn_that_the_cluster_is_crash_only(bool sharedRoot)
    {
        FoundingInvitation sent = Founding(["a.example", "b.example", "c.example"]) with { SharedRoot = sharedRoot };
        sent = sent with { Plan = sent.Plan with { Tolerates = FaultModel.Crashes } };
        var read = (FoundingInvitation)Invitation.Decode(sent.Encode())!;
        Assert.Equal((FaultModel.Crashes, 3, sharedRoot),
            (read.Outline().Tolerates, read.Outline().N, read.SharedRoot));
    }

    [Fact]
    public void Damaged_bytes_are_refused_or_read_but_never_crash()
    {
        byte[] bytes = Founding(["a.example", "b.example", "192.0.2.1", "2001:db8::1"]).Encode();
        for (int i = 0; i < bytes.Length; i++)
        {
            Assert.Null(Invitation.Decode(bytes[..i]));
            byte[] damaged = [.. bytes[..i], (byte)(bytes[i] ^ 0x81), .. bytes[(i + 1)..]];
            Assert.NotEqual(bytes, Invitation.Decode(damaged)?.Encode());
        }
    }

    [Theory]
    [InlineData("90s", 90)]
    [InlineData(" 1.5 H ", 5_400)]
    [InlineData("2 days", 172_800)]
    [InlineData("1w", 604_800)]
    [InlineData("31d", null)]
    [InlineData("0m", null)]
    [InlineData("12", null)]
    [InlineData("1 month", null)]
    public void Durations_are_read_as_people_write_them(string text, int? seconds)
    {
        DateTimeOffset before = DateTimeOffset.UtcNow;
        if (seconds is null)
        {
            Assert.Contains("30 days", Assert.Throws<CommandException>(() => Expiry.After(text)).Message);
            return;
        }
        Assert.InRange(Expiry.After(text).AddSeconds(-seconds.Value), before, DateTimeOffset.UtcNow.AddSeconds(1));
    }

    private static FoundingInvitation Founding(string[] hosts)
    {
        using KeySigner key = MemberInvitation.KeyOf([1]);
        return new FoundingInvitation
        {
            Secret = [.. Enumerable.Range(0, Invitation.SecretBytes).Select(i => (byte)i)],
            Expires = DateTimeOffset.FromUnixTimeSeconds(2_000_000_000),
            Plan = new ClusterPlan { Hosts = hosts, Clients = 0, SpareClients = 64, OwnerGid = uint.MaxValue - 1 },
            SharedRoot = true,
            Administrator = key.PublicKey,
        };
    }
}
