using BfsSoak.Machines;
using BfsSoak.Workload;

namespace BfsSoak.Faults;

/// <summary>
/// Confined clients come and go by one invitation. Each must see its directory alone, with what the last one has
/// written there, and must reuse that one's place. The second mounts twice with its key.
/// </summary>
internal sealed class Visits(Cluster cluster, Clients clients)
{
    /// <summary>A <see cref="Listing"/> reads no file in a directory with such a name.</summary>
    private const string Top = "visitor.0";

    private const string Work = """
        cd "$0"
        [ "$(ls -A)" = "$2" ]
        [ ! -e .snapshots ]
        [ -z "$2" ] || [ "$(cat "$2")" = "$2" ]
        rm -f ./*; echo "$1" >"$1"; sync "$1"
        """;

    private int _visitors;

    public ActiveFault Receive(int variant)
    {
        clients.Founder(variant).Insist("visit", "rm -rf $0; mkdir $0; sync $0", Top);
        string invitation = Administration.InvitationIn(cluster.Administration.Decide("client invite",
            "--uses", "2", "--subdir", Top, "--ephemeral", "1h", "--name", $"visitor{_visitors}", "--force"));
        (int place, string written) = Visit(invitation, expected: "");
        (int next, written) = Visit(invitation, written);
        if (next != place)
        {
            throw new SoakFailure($"a visitor got place {next}, though {place} was left last");
        }
        return new ActiveFault($"two confined clients came and went as client {place}",
            Check: () => clients.Founder(variant / 2).Insist("visit", "[ \"$(cat $0/$1)\" = $1 ]", Top, written));
    }

    private (int Place, string Written) Visit(string invitation, string expected)
    {
        Machine machine = cluster.AddMachine($"v{++_visitors}", withDisk: false);
        var client = new Client(machine, Clients.IdIn(machine.Insist("join", invitation)), IsGuest: false);
        Directory.CreateDirectory(client.MountPoint);
        machine.Insist("mount", client.MountPoint);
        Command.Must("bash", "-euc", Work, client.MountPoint, machine.Name, expected);
        if (expected.Length > 0)
        {
            ReadThroughSibling(client);
        }
        machine.Insist("unmount", client.MountPoint);
        clients.Revoke(client);
        return (client.Id, machine.Name);
    }

    private static void ReadThroughSibling(Client client)
    {
        string second = Directory.CreateDirectory(client.MountPoint + "-second").FullName;
        client.Machine.Insist("mount", second);
        Command.Must("bash", "-euc", "[ \"$(cat \"$0\"/*)\" = \"$1\" ]", second, client.Machine.Name);
        client.Machine.Insist("unmount", second);
    }
}
