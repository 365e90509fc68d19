using BfsClient.Commands.Members;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Membership;

namespace BfsTests.Administration;

/// <summary>What a later command does with the keys that an interrupted one left. No replica runs.</summary>
public sealed class PendingKeysTests : IDisposable
{
    private readonly TempDirectory _temp = new();
    private readonly PortRange _ports = new();
    private readonly ClusterDirectory _directory;
    private readonly ClusterConfig _founded;
    private readonly string _keyFile;

    public PendingKeysTests()
    {
        _directory = new ClusterDirectory(_temp.File("cluster"));
        _founded = ClusterFounder.Create(_directory,
            new ClusterPlan { ServiceStateBytes = 1 << 26, Clients = 1, BasePort = _ports.First });
        _keyFile = _directory.ReplicaKey(new ReplicaId(3));
    }

    private string[] Aside => [.. Directory.GetFiles(_directory.Keys, "*.key.*-*").Order()];

    public void Dispose()
    {
        _ports.Dispose();
        _temp.Dispose();
    }

    [Fact]
    public void A_key_stays_while_its_change_may_happen_and_takes_its_name_when_it_has()
    {
        (string first, byte[] winner) = PendingKeys.Create(_keyFile, _founded.LastNumber + 1);
        (string second, _) = PendingKeys.Create(_keyFile, _founded.LastNumber + 1);
        PendingKeys.SettleConfirmed(_directory, _founded);
        Assert.Equal(new[] { first, second }.Order(), Aside);

        // Too few replicas confirm the change, so neither the old key nor the loser's is deleted.
        ClusterConfig replaced = Replaced(winner);
        Assert.Equal([_keyFile], PendingKeys.Settle(_directory, replaced));
        Assert.Equal(winner, KeyFiles.ReadPublic(_keyFile));
        Assert.Equal(2, Aside.Length);

        // A power failure undoes the change.
        PendingKeys.SettleConfirmed(_directory, _founded);
        Assert.Equal(_founded.Replicas[3].PublicKey.ToArray(), KeyFiles.ReadPublic(_keyFile));
        Assert.Equal(2, Aside.Length);

        PendingKeys.SettleConfirmed(_directory, replaced);
        Assert.Equal(winner, KeyFiles.ReadPublic(_keyFile));
        Assert.Empty(Aside);
    }

    [Fact]
    public void A_key_of_unknown_use_is_never_deleted()
    {
        byte[] unknown = KeyFiles.Create(_keyFile);
        // As earlier releases named them.
        byte[] winner = KeyFiles.Create($"{_keyFile}.made-0123abcd");
        byte[] loser = KeyFiles.Create($"{_keyFile}.made-4567abcd");
        PendingKeys.SettleConfirmed(_directory, Replaced(winner));
        Assert.Equal(winner, KeyFiles.ReadPublic(_keyFile));
        Assert.Equal([loser, unknown], Aside.Select(KeyFiles.ReadPublic));
    }

    private ClusterConfig Replaced(byte[] key) => _founded.After([new MemberChange
    {
        Number = 1,
        Principal = 3,
        Host = "127.0.0.1",
        Port = _ports.First + 3,
        PublicKey = key,
    }]);
}
