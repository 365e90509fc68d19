using System.Text;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Membership;
using BfsCore.Model.Configuration;
using BfsCore.Supervisor.KeyHolding;
using static BfsTests.Chain.TestChain;

namespace BfsTests.Chain;

/// <summary>Changes and administrators as bytes, in files and in the cluster file.</summary>
public sealed class ChangeEncodingTests
{
    private static readonly ClusterConfig s_founding = Found(Board(2, Ann, Bob, Eve));

    private static ClusterConfig OneOfEachKind() => s_founding
        .Make(Replacement(1, 30), Ann, Bob)
        .Make(ChangeOf.Address(new ReplicaId(2), "büro", 7), Ann, Eve)
        .Make(Window(2), Bob, Eve)
        .Make(Invitation(), Ann, Bob)
        .Make(ChangeOf.Acceptance(Invitation(), Key(Joiner)), Invited, Joiner)
        .Make(ChangeOf.Administrators(Board(1, Bob), byOperators: true), 20, 30, 23)
        .Make(Invitation(Spare + 1), Bob)
        .Make(ChangeOf.Withdrawal(Spare + 1), Bob);

    [Fact]
    public void The_extended_encoding_is_frozen() =>
        Assert.Equal("485475b4b3d7ef2d", OneOfEachKind().LastDigest.ToString()[..16]);

    [Fact]
    public void Every_kind_survives_the_files_and_can_be_undone()
    {
        using var temp = new TempDirectory();
        var directory = new ClusterDirectory(temp.Path);
        ClusterConfig made = OneOfEachKind();
        ClusterFile.Write(directory.ClusterFile, made);
        made.Changes.ToList().ForEach(change => MemberFiles.Keep(directory, change));

        ClusterConfig read = ClusterFile.Read(directory.ClusterFile);
        AssertSame(made, read);
        Assert.Equal((2, "büro", "laptop"), (read.WindowSize, read.Replicas[2].Host, read.Clients[1].Name));
        Assert.Equal(Key(22), read.Replicas[2].PublicKey.ToArray());
        Assert.Equal(Key(Bob), read.Administrator.ToArray());
        Assert.Equal(s_founding.EnvelopeSecret, read.EnvelopeSecret);
        Assert.Equal(ClusterFile.Serialize(s_founding), File.ReadAllBytes(directory.ClusterFile));
        Assert.Equal((s_founding.WindowSize, 2), (read.After([]).WindowSize, read.After([]).Administrators.Threshold));
    }

    [Fact]
    public void Files_that_a_retired_key_has_signed_are_skipped()
    {
        using var temp = new TempDirectory();
        ClusterConfig founding = Found(Board(1, Ann));
        ClusterConfig rotated = founding.Make(ChangeOf.Administrators(Board(1, Bob)), Ann);
        MemberFiles.Keep(new ClusterDirectory(temp.Path), rotated.Changes[0]);
        MemberFiles.Keep(new ClusterDirectory(temp.Path), rotated.Forge(Revocation(), Ann));
        Assert.Single(MemberFiles.Read(temp.Path, founding));
    }

    [Fact]
    public void Damage_to_any_byte_or_to_the_length_is_noticed()
    {
        ClusterConfig members = s_founding;
        foreach (MemberChange change in OneOfEachKind().Make(ChangeOf.Command("abc"u8.ToArray()), Bob)
            .Make(ChangeOf.Size(1L << 41), Bob).Changes)
        {
            Authority authority = members.Authority;
            bool Passes(byte[] bytes) =>
                MemberChange.TryParse(bytes, out MemberChange read) && authority.Authorizes(read);
            byte[] whole = change.Bytes.ToArray();
            Assert.True(Passes(whole));
            Assert.Equal(change.Digest, MemberChange.DigestOf(whole));
            Assert.False(Passes([.. whole, 0]));
            for (int i = 0; i < whole.Length; i++)
            {
                Assert.False(Passes(whole[..i]));
                Assert.False(Passes([.. whole[..i], (byte)(whole[i] ^ (1 << (i % 8))), .. whole[(i + 1)..]]));
            }
            members = members.Then([change]);
        }
    }

    [Fact]
    public void A_change_of_a_member_is_basic_until_the_first_hand_over()
    {
        ClusterConfig members = Found(Administrators.Single(Key(Ann))).Make(Window(2), Ann);
        Assert.True(MemberChange.TryParse(Revocation().ProposedTo(members).Bytes.Span, out MemberChange proposal));
        Assert.Equal(RefusalReason.TooFewSignatures, members.Refuses(proposal));
        Assert.True(MemberChange.TryRead(members.Sign(proposal, Ann).Bytes.Span, Key(Ann), out _));

        members = members.Make(ChangeOf.Administrators(Board(1, Ann)), Ann);
        Assert.Equal(8, members.Sign(Revocation(), Ann).NeededVersion);
    }

    [Fact]
    public void The_largest_hand_over_fits()
    {
        int[] keys = [.. Enumerable.Range(40, Administrators.MaxCount)];
        var successors = new Administrators([.. Board(1, keys).Keys.Select(key =>
            key with { Name = key.Name.PadRight(Administrators.MaxTotalNameBytes / keys.Length) })], keys.Length);
        MemberChange change = Found(successors).Make(ChangeOf.Administrators(successors), keys).Changes[0];
        Assert.True(MemberChange.TryParse(change.Bytes.Span, out _));

        Administrator longer = successors.Keys[0] with { Name = successors.Keys[0].Name + "x" };
        Assert.Contains("113 bytes together",
            (successors with { Keys = [longer, .. successors.Keys.Skip(1)] }).FirstProblem());
    }

    [Fact]
    public void The_largest_command_fits_with_all_signatures()
    {
        int[] keys = [.. Enumerable.Range(40, Administrators.MaxCount)];
        ClusterConfig members = Found(Board(keys.Length, keys));
        byte[] command = [.. Enumerable.Range(0, MemberChange.MaxCommandBytes).Select(i => (byte)i)];
        MemberChange change = members.Make(ChangeOf.Command(command), keys).Changes[0];
        Assert.True(MemberChange.TryParse(change.Bytes.Span, out MemberChange read));
        Assert.Equal(command, read.Command.ToArray());
        Assert.Equal(7, read.Signatures.Count);

        Assert.Equal(RefusalReason.Invalid, members.Refuses(members.Sign(ChangeOf.Command(new byte[577]), keys)));
        Assert.Equal(RefusalReason.Invalid, members.Refuses(members.Sign(ChangeOf.Command(default), keys)));
    }

    [Fact]
    public void A_command_and_a_size_are_frozen_and_leave_invitations_open()
    {
        ClusterConfig members = s_founding.Make(Invitation(), Ann, Bob)
            .Make(ChangeOf.Command("abc"u8.ToArray()), Ann, Bob).Make(ChangeOf.Size(1L << 41), Ann, Eve);
        Assert.Equal(["07005300" + "616263", "08005800" + "0000000000020000"], members.Changes.Skip(1)
            .Select(ChangeEncoding.Content).Select(bytes => Convert.ToHexString([.. bytes[44..48], .. bytes[80..]])));
        Assert.Single(members.Invitations);
        Assert.Equal((1L << 41, 16L << 30), (members.SizeBytes, members.After([]).SizeBytes));
        Assert.Equal(ClusterFile.Serialize(s_founding), ClusterFile.Serialize(members.Founding));
        Assert.Equal(RefusalReason.Invalid, members.Refuses(members.Sign(ChangeOf.Size(1L << 40), Ann, Bob)));
    }

    [Fact]
    public void No_key_holder_signs_an_override()
    {
        byte[] statement = ChangeEncoding.Statement(
            ChangeOf.Administrators(Board(1, Thief), byOperators: true).ProposedTo(s_founding));
        Assert.DoesNotContain(Enumerable.Range(0, Limits.MaxReplicas), replica =>
            SigningRule.Allows(statement, new ReplicaId(replica), 4, ulong.MaxValue));
    }

    [Theory]
    [InlineData("\"signatures\": 2", "\"signatures\": 4", "from 1 to 3, not 4")]
    [InlineData("\"signatures\": 2", "\"signatures\": 0", "from 1 to 3, not 0")]
    [InlineData("\"signatures\": 2,", "", "signatures is missing")]
    [InlineData("key 12", "key 11", "two administrators are named key 11")]
    [InlineData("\"signatures\"", "\"administrator\": \"\", \"signatures\"", "cannot stand beside")]
    public void A_cluster_file_with_wrong_administrators_is_refused(string right, string wrong, string message)
    {
        string text = Encoding.UTF8.GetString(ClusterFile.Serialize(s_founding));
        byte[] edited = Encoding.UTF8.GetBytes(text.Replace(right, wrong, StringComparison.Ordinal));
        Assert.Contains(message, Assert.Throws<FormatException>(() => ClusterFile.Parse(edited)).Message,
            StringComparison.Ordinal);
    }
}
