using System.Text.Json.Nodes;
using BfsClient.Commands.Relays;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Platform;

namespace BfsTests.Commands;

/// <summary>Control characters in names, hosts and paths stay text.</summary>
public sealed class UserTextTests
{
    private const string Hostile = "a\e[2J\r\n[red]b";
    private const string Shown = @"a\033[2J\015\012[red]b";

    [Theory]
    [InlineData(Hostile, Shown)]
    [InlineData("\u009b\u202e\u007f", @"\302\233\342\200\256\177")]
    [InlineData(@"C:\Zoë/書 😀", @"C:\Zoë/書 😀")]
    public void Only_control_characters_are_escaped(string text, string shown) =>
        Assert.Equal(shown, UserText.Of(text));

    [Fact]
    public void A_message_keeps_its_own_line_breaks_but_not_typed_ones() => Assert.Equal(
        "/home/a\\012b failed:\n  why", UserText.Message("/home/a\nb failed:\n  why", ["--cluster=./a\nb/"]));

    [Fact]
    public void Client_list_status_and_doctor_show_them_as_text()
    {
        using var cluster = new ClusterFixture();
        var directory = new ClusterDirectory(cluster.PathOf("c" + Hostile));
        cluster.Bfs("cluster", "init", "--size", "64M", "--cluster", directory.Path).Succeeded();
        ClientInfo client = ClusterFile.Read(directory.ClusterFile).Clients[0];
        JsonObject file = JsonNode.Parse(File.ReadAllText(directory.ClusterFile))!.AsObject();
        file["clients"]![0]!["name"] = Hostile;
        // Without one the members never change, and "client list" asks no replica.
        file.Remove("administrator");
        File.WriteAllText(directory.ClusterFile, file.ToString());
        Directory.CreateDirectory(directory.Clients);
        using ProcessLock? relay = ProcessLock.TryTake(directory.ClientLock(client.Id));
        RunningRelay.RecordMount(directory, client.Id, "/mnt/" + Hostile, "");

        Parallel.ForEach((string[][])[["client", "list"], ["status"], ["doctor"], ["cluster", "stop"]], command =>
        {
            CommandResult result = cluster.Bfs([.. command, "--cluster", directory.Path]);
            string said = result.Output + result.Error;
            Assert.Contains(Shown, said, StringComparison.Ordinal);
            Assert.DoesNotContain(said, c => char.IsControl(c) && c != '\n');
        });
    }
}
