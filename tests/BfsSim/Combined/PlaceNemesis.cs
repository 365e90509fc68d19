using BfsClient.Mount.Rpc;
using BfsCore;
using BfsCore.Messages;
using BfsCore.Model;
using BfsCore.Model.Configuration;
using BfsDrive.Protocol;
using BfsSim.Byzantine;

namespace BfsSim.Combined;

/// <summary>
/// Gives the last client's place to one holder after the other, some of them confined. The administrators add them, or
/// they register: by a standing invitation, or as a sibling of the first client. What the former holders have sent is
/// replayed at their successors, and the <see cref="PromiseChecker"/> lets none of it execute.
/// </summary>
internal sealed class PlaceNemesis(World world, Nemesis nemesis, SimRandom random)
{
    public const string GuestsName = "guests", SiblingsName = "siblings", LapsesName = "lapses";

    private const int HeirKeys = 500, InvitationKeys = 600;
    private const int RetryMicros = 40_000;
    private const int Replays = 24;
    private const long LapseMicros = 30_000_000;

    private readonly LedgerClient _client = world.Clients[^1];
    private readonly List<byte[]> _sent = [];
    private readonly List<RegistrationRequest> _registrations = [];

    private ClientInfo Place => world.Admin.Members.FindClient(_client.Id)!;

    /// <summary>No administrator revokes it: that would revoke the first client too, or race with a lapse.</summary>
    public static bool IsLast(ClientInfo holder) => holder is { Owner: not null } or { SilenceSeconds: > 0 };

    /// <summary>After the faults, an ephemeral holder is silent, and all replicas must revoke it.</summary>
    /// <returns>Whether there is one. Agreed time may stand still for long after a clock jump.</returns>
    public static bool AwaitLapse(World world, IEnumerable<Machine> machines)
    {
        ClientId id = world.Clients[^1].Id;
        if (world.Admin.Members.FindClient(id)!.SilenceSeconds == 0 || world.Occurred.Has(Feature.ClockJump))
        {
            return false;
        }
        NoProgressException.Require(world.Run(LapseMicros, () => machines.All(machine =>
            machine.IsUp && machine.Replica.Applied.FindClient(id)!.IsRevoked)), $"the silent {id} does not lapse");
        world.Tally.Add(LapsesName);
        return true;
    }

    public void Begin()
    {
        world.Delivering += (from, to, message) =>
        {
            if (from == _client.Address && to < world.Config.N
                && FaultyReplica.TagOf(message) is MessageTag.NewKey or MessageTag.Request)
            {
                _sent.Add(message);
            }
        };
        nemesis.Attempt(0, SecureVersion, RetryMicros);
        for (int times = random.Between(2, 4); times > 0; times--)
        {
            nemesis.Attempt(random.Below(world.Options.HealMicros / random.Choose(2, 8)), PassOn, RetryMicros);
        }
    }

    private bool SecureVersion()
    {
        if (world.Promises.Durable.Version < ProtocolFeatures.ReusedPlaces)
        {
            world.Clients[0].Invoke(RequestKind.Durable);
            return false;
        }
        return true;
    }

    private bool PassOn()
    {
        if (!world.Admin.IsIdle || world.Promises.Durable.Version < ProtocolFeatures.ReusedPlaces)
        {
            return false;
        }
        if (!Place.Exists)
        {
            Admit();
            return true;
        }
        if (IsLast(Place))
        {
            return true;
        }
        world.Note($"{_client.Id} is to leave its place");
        world.Promises.RevocationProposed(_client.Id);
        nemesis.Change(ChangeOf.Revocation(world.Admin.Members, _client.Id), () =>
        {
            world.Promises.RevocationConfirmed(_client.Id);
            Admit();
        });
        return true;
    }

    private void Admit()
    {
        int generation = Place.NextGeneration;
        byte[] key = generation == 0 ? _client.PublicKey : world.KeyOf(HeirKeys + generation);
        bool isConfined = world.Options.Files && random.PerMille(700);
        if (isConfined)
        {
            MakeTop();
        }
        _client.IsMember = true;
        var terms = new MemberChange
        {
            Number = 0,
            Principal = _client.Id.Value,
            Name = "heir",
            Subdirectory = isConfined ? ConfinementChecker.Top : "",
        };
        bool isInvited = world.Admin.Members.Invitations.Any(open => open.Principal == terms.Principal);
        if (generation == 0 || isInvited || random.PerMille(350))
        {
            nemesis.Change(terms with { PublicKey = key, Generation = generation }, OnAdmitted);
        }
        else if (!isConfined && random.PerMille(700))
        {
            ClientInfo owner = world.Admin.Members.Clients[0];
            Register(Registration.Sibling(Place, owner), SiblingsName, owner.PublicKey);
        }
        else
        {
            Invite(terms with { SilenceSeconds = random.PerMille(400) ? ChangeRules.MinSilenceSeconds : 0 }, key);
        }
    }

    private void Invite(MemberChange terms, byte[] key)
    {
        byte[] invitationKey = world.KeyOf(InvitationKeys + Place.NextGeneration);
        nemesis.Change(ChangeOf.Invitation(terms with { Principal = ClientPlaces.FirstStandingId, Uses = 1 },
            invitationKey, long.MaxValue), () => Register(
                Registration.Guest(Place, world.Admin.Members.FindInvitation(invitationKey)!, key), GuestsName,
                invitationKey, key));
    }

    private void Register(Registration record, string tally, params ReadOnlyMemory<byte>[] keys)
    {
        _registrations.Add(RegistrationRequest.Sign(record, world.Admin.Members, [.. keys.Select(NumberedKey.For)]));
        nemesis.Register(_registrations[^1], () =>
        {
            world.Tally.Add(tally);
            OnAdmitted();
        });
    }

    private void OnAdmitted()
    {
        _client.IsPaused = false;
        if (Place.Generation > 0)
        {
            ReplayLater([.. _sent]);
            _registrations.ForEach(request => world.Admin.Send(request.Bytes));
            _client.PassTo(world.Admin.Members);
        }
        if (Place.SilenceSeconds > 0)
        {
            world.Promises.RevocationProposed(_client.Id);
        }
    }

    private void MakeTop()
    {
        byte[] operation = new byte[64];
        var writer = new WireWriter(operation);
        new Credentials(0, 0, []).Write(ref writer, FileOp.Mkdir);
        writer.Handle(FileHandle.Root);
        writer.Name(System.Text.Encoding.ASCII.GetBytes(ConfinementChecker.Top));
        writer.U32(0x41ff);
        operation = operation[..writer.Length];
        nemesis.Attempt(0, () => world.Clients[0].TryInvoke(operation), RetryMicros / 4);
    }

    /// <summary>The last messages are the likeliest to be unexecuted.</summary>
    private void ReplayLater(byte[][] sent)
    {
        for (int i = 0; i < Replays && sent.Length > 0; i++)
        {
            byte[] message = sent[^(1 + random.Below(Math.Min(sent.Length, random.Choose(8, 1000))))];
            world.Events.After(random.Below(random.Choose(2_000, 500_000)),
                () => world.Network.CarryToReplicas(_client.Address, message));
        }
    }
}
