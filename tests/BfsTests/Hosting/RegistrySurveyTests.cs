using System.Net;
using System.Net.Sockets;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Membership;
using BfsCore.Messages;
using BfsCore.Messages.Members;
using BfsCore.Model.Configuration;
using BfsSim.Combined;
using BfsTests.Chain;
using static BfsTests.Chain.TestChain;

namespace BfsTests.Hosting;

/// <summary>Commands read the registry from scripted replicas on loopback, and store this machine's records.</summary>
public sealed class RegistrySurveyTests : IDisposable
{
    private const int Founder = Limits.FirstClientId, Liar = 0;

    /// <summary>A place on the first page, and one on the third.</summary>
    private const int Near = Founder + 2, Far = Founder + 30;

    /// <summary>It never expires, as every query is answered.</summary>
    private static readonly TimeSpan s_timeout = TimeSpan.FromSeconds(30);

    private readonly TempDirectory _temp = new();
    private readonly ScriptedReplica[] _replicas = [.. Enumerable.Range(0, 4).Select(id => new ScriptedReplica(id))];
    private readonly ClusterDirectory _directory;
    private readonly ClusterConfig _members;

    public RegistrySurveyTests()
    {
        _directory = new ClusterDirectory(_temp.Path);
        ClusterFounder.MakePrivate(_directory.Keys);
        _members = (Found(Board(1, Ann), spares: 40) with { Replicas = [.. _replicas.Select(r => r.Info)] })
            .Make(Invitation(ClientPlaces.FirstStandingId) with { Uses = 9, SilenceSeconds = 60 }, Ann);
    }

    private string Folder => Path.Combine(_directory.Members, "places");

    public void Dispose()
    {
        Array.ForEach(_replicas, replica => replica.Dispose());
        _temp.Dispose();
    }

    [Fact]
    public async Task The_records_of_all_pages_are_found()
    {
        Registration[] records = [Guest(Near), Guest(Far, Eve), Uses(2)];
        AllHave(records);
        ClientRegistry found = await SurveyAsync();
        Assert.Equal(records, found.Records);
        Assert.False(found.IsIncomplete);
    }

    [Fact]
    public async Task One_liar_adds_no_record_even_by_repeating_it()
    {
        _replicas[Liar].Has(Guest(Far, Thief));
        _replicas[Liar].Alter = page => page with { Records = [Guest(Near, Thief), Guest(Near, Thief), Guest(Far)] };
        Assert.Empty((await SurveyAsync()).Records);
    }

    [Fact]
    public async Task One_liar_and_one_lagging_replica_hide_no_record()
    {
        _replicas[2].Has(Guest(Near), Guest(Far, Eve));
        _replicas[3].Has(Guest(Near), Guest(Far, Eve));
        Assert.Equal([Guest(Near), Guest(Far, Eve)], (await SurveyAsync()).Records);
    }

    [Fact]
    public async Task One_liar_alters_no_record()
    {
        Registration real = Guest(Far) with { Generation = 2 };
        AllHave(real);
        foreach (Registration lie in new[]
        {
            real with { Generation = 1 }, real with { Generation = int.MaxValue }, real with { HasLapsed = true },
            real with { PublicKey = Key(Thief) }, real with { Owner = Founder }, real with { Seconds = 1 },
        })
        {
            _replicas[Liar].Has(lie);
            Assert.Equal([real], (await SurveyAsync()).Records);
            Assert.Equal([real], (await SurveyAsync(known: real)).Records);
        }
    }

    [Theory]
    [InlineData(int.MinValue)]
    [InlineData(-1)]
    [InlineData(0)]
    [InlineData(Founder - 1)]
    [InlineData(Founder + ClientPlaces.MaxPlaces)]
    [InlineData(ClientPlaces.FirstStandingId + ClientPlaces.MaxStanding)]
    [InlineData(int.MaxValue)]
    public async Task Arbitrary_numbers_in_the_records_of_a_liar_are_harmless(int number)
    {
        var lie = new Registration(number, number) { Invitation = number, Uses = number, Owner = number };
        AllHave(Guest(Far));
        _replicas[Liar].Alter = page => page with { Records = [lie, lie with { Principal = Far }] };
        Assert.Equal([Guest(Far)], (await SurveyAsync()).Records);
        Assert.Equal([Guest(Far)], (await NewSurvey(_members).AskAsync(Far, generation: 1)).Records);
    }

    [Fact]
    public async Task A_liar_that_claims_all_pages_or_sends_the_wrong_one_is_harmless()
    {
        AllHave(Guest(Far));
        foreach (Func<RegistryPage, RegistryPage> alter in new Func<RegistryPage, RegistryPage>[]
        {
            page => page with { Filled = UInt128.MaxValue },
            page => page with { Index = 0 },
            page => page with { Index = ushort.MaxValue },
        })
        {
            _replicas[Liar].Alter = alter;
            Assert.Equal([Guest(Far)], (await SurveyAsync()).Records);
        }
    }

    [Theory]
    [InlineData(1)]
    [InlineData(81)]
    [InlineData(82)]
    [InlineData(82 + Registration.SizeBytes)]
    [InlineData(MemberChange.MaxExtendedBytes)]
    public async Task An_answer_that_is_no_page_is_harmless(int length)
    {
        AllHave(Guest(Far));
        _replicas[Liar].Instead = new byte[length];
        Assert.Equal([Guest(Far)], (await SurveyAsync()).Records);
    }

    [Fact]
    public async Task A_page_with_the_signature_of_another_replica_does_not_count()
    {
        AllHave(Guest(Near, Thief));
        Array.ForEach(_replicas, replica => replica.Signer = _replicas[Liar].Signer);
        ClientRegistry found = await SurveyAsync();
        Assert.Empty(found.Records);
        Assert.True(found.IsIncomplete);
    }

    [Fact]
    public async Task Empty_answers_leave_the_survey_incomplete()
    {
        Array.ForEach(_replicas, replica => replica.Instead = []);
        Assert.True(await SurveyAsync() is { IsEmpty: true, IsIncomplete: true });
        Assert.Equal([Guest(Far)], (await SurveyAsync(known: Guest(Far))).Records);
    }

    [Fact]
    public async Task Replicas_without_a_durable_registry_leave_the_survey_incomplete()
    {
        Array.ForEach(_replicas[1..], replica => replica.Instead = RegistryPage.Unknown.ToArray());
        ClientRegistry found = await SurveyAsync(known: Guest(Far));
        Assert.Equal([Guest(Far)], found.Records);
        Assert.True(found.IsIncomplete);
    }

    [Fact]
    public async Task A_known_record_stays_until_a_quorum_is_behind_it()
    {
        Registration earlier = Guest(Far), known = earlier with { HasLapsed = true };
        AllHave(known);
        _replicas[0].Has(earlier);
        _replicas[1].Has(earlier);
        _replicas[2].Instead = RegistryPage.Unknown.ToArray();
        Assert.Equal([known], (await SurveyAsync(known)).Records);

        _replicas[3].Has(earlier);
        Assert.Equal([earlier], (await SurveyAsync(known)).Records);
        AllHave();
        Assert.Empty((await SurveyAsync(known)).Records);
    }

    [Fact]
    public async Task One_liar_does_not_confirm_a_registration()
    {
        _replicas[Liar].Has(Guest(Far));
        Assert.Empty((await NewSurvey(_members).AskAsync(Far, generation: 1)).Records);
    }

    [Fact]
    public async Task Only_the_records_of_this_machines_keys_are_stored()
    {
        Registration own = OwnGuest(Near), sibling = SiblingOf(own, Near + 1), other = Guest(Far);
        AllHave(own, sibling, other, SiblingOf(other, Far + 1), Uses(2));
        Assert.Equal(5, (await FollowAsync()).Registry.Records.Count());
        Assert.Equal([own, sibling], Stored().Registry.Records);
        Assert.Equal([Near, Near + 1], UsablePlaces());
    }

    [Fact]
    public async Task A_lapse_is_stored_and_ends_the_siblings_too()
    {
        Registration own = OwnGuest(Near), sibling = SiblingOf(own, Far);
        RegistryFiles.Install(_directory, With(own, sibling));
        AllHave(own with { HasLapsed = true }, sibling);
        await FollowAsync();
        Assert.Empty(UsablePlaces());
    }

    [Fact]
    public void An_update_never_replaces_a_later_record()
    {
        Registration own = OwnGuest(Near), next = Guest(Near) with { Generation = 2 };
        foreach (Registration later in new[] { own with { HasLapsed = true }, next })
        {
            RegistryFiles.Update(_directory, With(later));
            RegistryFiles.Update(_directory, With(own));
            Assert.Equal([later], Stored().Registry.Records);
        }
    }

    [Fact]
    public void Damaged_misnamed_and_foreign_files_are_skipped()
    {
        Registration own = OwnGuest(Near);
        RegistryFiles.Install(_directory, With(own));
        string path = Path.Combine(Folder, $"{Near}");
        byte[] intact = File.ReadAllBytes(path);
        Assert.Empty(RegistryFiles.Read(_directory, _members.Founding with { Mode = ClusterMode.BftPk }).Records);

        File.Copy(path, Path.Combine(Folder, $"{Far}"));
        File.Copy(path, $"{path}.0.new");
        foreach (byte[] damaged in new byte[][] { [], intact[..^1], [.. intact, 0], new byte[intact.Length] })
        {
            File.WriteAllBytes(path, damaged);
            Assert.Empty(Stored().Registry.Records);
        }
        RegistryFiles.Update(_directory, With(own));
        Assert.Equal([own], Stored().Registry.Records);
    }

    [Fact]
    public void A_request_with_a_key_that_is_no_point_is_refused()
    {
        foreach (byte[] key in new byte[][] { [], [4, .. new byte[64]], [.. Enumerable.Repeat((byte)0xff, 65)] })
        {
            Assert.False(RegistrationRequest.Sign(Guest(Near) with { PublicKey = key }, _members,
                NumberedKey.Of(Invited), NumberedKey.Of(Joiner)).IsAuthorizedIn(_members));
        }
    }

    [Fact]
    public async Task The_file_of_a_record_that_a_quorum_lacks_is_removed()
    {
        Registration own = OwnGuest(Near);
        RegistryFiles.Install(_directory, With(own, SiblingOf(own, Far)));
        AllHave(own);
        Assert.Equal([own], (await FollowAsync()).Registry.Records);
        Assert.Equal([Near], UsablePlaces());
    }

    [Fact]
    public async Task The_file_of_an_undone_record_gives_way_to_another_key_of_its_generation()
    {
        RegistryFiles.Install(_directory, With(OwnGuest(Near)));
        AllHave(Guest(Near, Eve));
        Assert.Equal([Guest(Near, Eve)], (await FollowAsync()).Registry.Records);
        Assert.Empty(UsablePlaces());
    }

    [Fact]
    public void An_ephemeral_client_of_the_chain_stores_that_a_sibling_has_taken_its_place()
    {
        ClusterConfig added = _members.Make(new MemberChange
        {
            Number = 0,
            Principal = Near,
            Name = "laptop",
            PublicKey = OwnGuest(Near).PublicKey,
            SilenceSeconds = 60,
        }, Ann);
        ClusterConfig surveyed = added.With(ClientRegistry.Of(
            [Registration.Sibling(PlaceOf(Near) with { IsRevoked = true }, PlaceOf(Founder))]));
        Assert.Empty(ClientKeyFiles.Usable(_directory, surveyed));

        RegistryFiles.Update(_directory, surveyed);
        Assert.Empty(ClientKeyFiles.Usable(_directory, added.With(RegistryFiles.Read(_directory, added))));
    }

    [Fact]
    public void An_installation_never_replaces_a_later_record()
    {
        Registration own = OwnGuest(Near);
        RegistryFiles.Update(_directory, With(own with { HasLapsed = true }));
        RegistryFiles.Install(_directory, With(own));
        Assert.Empty(UsablePlaces());
    }

    [Fact]
    public async Task A_damaged_generation_in_a_file_is_repaired()
    {
        Registration own = OwnGuest(Near);
        RegistryFiles.Install(_directory, With(own));
        string path = Path.Combine(Folder, $"{Near}");
        byte[] bytes = File.ReadAllBytes(path);
        bytes[Digest.SizeBytes + sizeof(int)] ^= 0x10;
        File.WriteAllBytes(path, bytes);
        AllHave(own);
        await FollowAsync();
        Assert.Equal([own], Stored().Registry.Records);
    }

    [Fact]
    public async Task Silent_replicas_leave_the_survey_incomplete()
    {
        Array.ForEach(_replicas, replica => replica.IsSilent = true);
        var survey = new RegistrySurvey(new MemberExchange(_members), _members, TimeSpan.FromMilliseconds(20));
        Assert.True((await survey.AskAllAsync(_members.Replicas)).IsIncomplete);
    }

    [Fact]
    public async Task A_liar_among_two_answers_hides_no_record_unnoticed()
    {
        _replicas[1].Has(Guest(Far));
        ClientRegistry found = await NewSurvey(_members).AskAllAsync(_members.Replicas.Take(2));
        Assert.True(found.IsIncomplete || found.Find(Far) is not null);
    }

    private static Registration Uses(int count) =>
        new(ClientPlaces.FirstStandingId, 0) { Invitation = 1, Uses = count };

    private static RegistrySurvey NewSurvey(ClusterConfig members) =>
        new(new MemberExchange(members), members, s_timeout);

    private ClientInfo PlaceOf(int place) => _members.FindClient(new ClientId(place))!;

    private Registration Guest(int place, int key = Joiner) =>
        Registration.Guest(PlaceOf(place), _members.Changes[0], Key(key));

    /// <summary>Creates its key file on this machine.</summary>
    private Registration OwnGuest(int place) =>
        Guest(place) with { PublicKey = KeyFiles.Create(_directory.ClientKey(new ClientId(place))) };

    private Registration SiblingOf(Registration owner, int place) =>
        Registration.Sibling(PlaceOf(place), With(owner).FindClient(new ClientId(owner.Principal))!);

    private ClusterConfig With(params Registration[] records) => _members.With(ClientRegistry.Of(records));

    private void AllHave(params Registration[] records) => Array.ForEach(_replicas, replica => replica.Has(records));

    private Task<ClientRegistry> SurveyAsync(Registration? known = null) =>
        NewSurvey(known is null ? _members : With(known)).AskAllAsync(_members.Replicas);

    /// <summary>The members as the next process of this machine reads them.</summary>
    private ClusterConfig Stored() => _members.With(RegistryFiles.Read(_directory, _members));

    private int[] UsablePlaces() => [.. ClientKeyFiles.Usable(_directory, Stored()).Select(client => client.Id.Value)];

    private async Task<ClusterConfig> FollowAsync()
    {
        Array.ForEach(_replicas, replica => replica.Last = _members.Changes[^1]);
        var survey = new MemberSurvey(_directory, Stored(), s_timeout);
        await survey.FollowAsync();
        return survey.Members;
    }

    /// <summary>Vouches for its last change, and signs the pages of its registry.</summary>
    private sealed class ScriptedReplica : IDisposable
    {
        private readonly Socket _socket = LoopbackPeers.Bind();
        private readonly Thread _thread;
        private volatile ClientRegistry _registry = ClientRegistry.Empty;
        private volatile bool _stops;

        public ScriptedReplica(int id)
        {
            Signer = NumberedKey.Of(FirstReplica + id);
            Info = new ReplicaInfo(new ReplicaId(id), "127.0.0.1", LoopbackPeers.PortOf(_socket), Signer.PublicKey);
            _thread = new Thread(Run) { IsBackground = true };
            _thread.Start();
        }

        public ReplicaInfo Info { get; }
        public NumberedKey Signer { get; set; }
        public MemberChange? Last { get; set; }
        public bool IsSilent { get; set; }

        /// <summary>Changes each page before it is signed.</summary>
        public Func<RegistryPage, RegistryPage> Alter { get; set; } = page => page;

        /// <summary>Sent in place of each page.</summary>
        public byte[]? Instead { get; set; }

        public void Has(params Registration[] records) => _registry = ClientRegistry.Of(records);

        public void Dispose()
        {
            _stops = true;
            _thread.Join();
            _socket.Dispose();
        }

        private void Run()
        {
            byte[] buffer = new byte[65_536];
            while (!_stops)
            {
                if (_socket.Poll(10_000, SelectMode.SelectRead))
                {
                    EndPoint source = new IPEndPoint(IPAddress.Any, 0);
                    Span<byte> message = buffer.AsSpan(0, _socket.ReceiveFrom(buffer, ref source));
                    if (!IsSilent && MemberQuery.TryParse(message, out _))
                    {
                        _socket.SendTo(AnswerTo(message), source);
                    }
                }
            }
        }

        private byte[] AnswerTo(ReadOnlySpan<byte> query)
        {
            (long number, Digest last) = (Last?.Number ?? 0, Last?.Digest ?? default);
            int? index = RegistryPage.IndexIn(MemberQuery.NumberOf(query));
            byte[] page = index is null ? [] : Instead ?? SignedPage(index.Value);
            byte[] signature = index is null ? SignatureOf(MemberMessage.Statement(Info.Id, number, last)) : [];
            byte[] answer = new byte[query.Length];
            return answer[..MemberMessage.Write(answer, Info.Id, number, last, page, (uint)MemberQuery.SerialOf(query),
                signature, query.Length)];
        }

        private byte[] SignedPage(int index)
        {
            byte[] content = Alter(RegistryPage.Of(_registry, index)).Encode();
            return [.. content, .. SignatureOf(RegistryPage.Statement(content))];
        }

        private byte[] SignatureOf(byte[] statement)
        {
            byte[] signature = new byte[MemberMessage.SignatureBytes];
            Signer.Sign(statement, signature);
            return signature;
        }
    }
}
