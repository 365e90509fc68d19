using System.Text.Json;
using BfsClient.Commands.Members;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Model.Configuration;
using BfsDrive.Protocol;

namespace BfsTests.Mounted;

/// <summary>"bfs snapshot" on a real drive.</summary>
[Trait("Category", "Mounted")]
[Collection("Operating")]
public sealed class SnapshotCommandTests(SnapshotCommandTests.Shared shared)
    : IClassFixture<SnapshotCommandTests.Shared>
{
    /// <summary>Prints all that a restore must bring back of the working directory.</summary>
    private const string Manifest = """
        find . -printf '%p %y %m %U:%G %n %s %T@ %l\n' | sort
        find . -type f -exec sha256sum {} + | sort
        find . -print0 | sort -z | xargs -0 getfattr -h -d -m -
        find . -samefile hard | sort
        """;

    private const string Tree = """
        mkdir -p docs/deep empty
        for i in $(seq 30); do head -c $((i * 3001)) /dev/urandom > docs/$i; done
        head -c 3M /dev/urandom > docs/deep/large; ln docs/deep/large hard; ln -s docs/1 soft; mkfifo fifo
        truncate -s 5M sparse; echo end >> sparse; echo x > $'odd \n\xff name'
        setfattr -n user.colour -v blue docs/2 docs; chmod 4750 docs/3; chmod 700 empty; touch -d 2001-02-03 docs/4
        [ $(id -u) != 0 ] || chown 1234:5678 docs/5 docs/deep
        """;

    private static readonly string s_bfs = $"bfs() {{ '{ClusterFixture.Program}' \"$@\"; }}";

    private ClusterFixture Cluster => shared.Cluster;

    private string Drive => shared.Drive;

    [Fact]
    public void Every_file_comes_back_after_a_client_has_destroyed_all_while_a_replica_lies()
    {
        Cluster.Work(Drive, $"mkdir home; cd home\n{Tree}");
        string expected = Cluster.Work(Drive, $"cd home\n{Manifest}");
        Snapshot("create", "unprotected");
        Snapshot("schedule", "--keep-at-least", "1h");
        uint id = Json("create", "good").GetProperty("id").GetUInt32();
        Sign(new DriveCommand([], default(SnapshotSchedule)));
        if (!TestedCluster.IsCrashOnly)
        {
            Cluster.Bfs("fault", "lie", "1").Succeeded();
        }

        Assert.Contains("No space left on device", Cluster.Work(Drive, """
            find . -type f -exec shred -n 1 -x {} +; find . -mindepth 1 -delete
            for harm in 'rm -rf .snapshots/good' 'mv .snapshots/good .snapshots/bad' 'mv .snapshots other' \
                'truncate -s 0 .snapshots/good/home/hard' 'chmod 0 .snapshots/good/home'; do
              if $harm 2> /dev/null; then echo "$harm succeeded"; exit 1; fi
            done
            yes | dd of=filler bs=64k iflag=fullblock conv=fsync || true
            """));
        string key = Cluster.Files.AdministratorKey;
        File.Move(key, key + ".away");
        CommandResult withoutKey = Cluster.Bfs("snapshot", "delete", "unprotected");
        File.Move(key + ".away", key);
        Assert.Contains("no administrator's key", withoutKey.Error);
        Assert.Contains("\"good\" is protected for another", Refusal("delete", "good"));
        // The replicas refuse it too.
        Sign(new DriveCommand([id]));
        Assert.Contains("Remove files that are in no snapshot", Refusal("restore", "good"));

        Cluster.Work(Drive, "rm filler; until [ $(stat -f -c %a .) -gt 4000 ]; do sleep 0.1; done");
        Assert.Equal("done", Json("restore", "good").GetProperty("state").GetString());

        Assert.Equal(expected, Cluster.Work(Drive, $"cd home\n{Manifest}"));
        Cluster.Bfs("fault", "heal").Succeeded();
    }

    [Fact]
    public void A_directory_is_compared_and_restored_and_a_signer_sees_what_is_deleted()
    {
        // One file is still open, and the others are in the mount's queue.
        string output = Cluster.Work(Drive, $"""
            {s_bfs}
            mkdir desk; cd desk; for i in $(seq 20); do echo $i > $i; done
            exec 3> open; echo buffered >&3
            bfs snapshot create monday &> /dev/null; exec 3>&-
            cat ../.snapshots/monday/desk/open
            rm 1; echo new > new; echo changed > 2; chmod 600 3
            bfs snapshot diff monday
            bfs snapshot restore monday ./ &> /dev/null
            diff -r . ../.snapshots/monday/desk
            """);
        Assert.Equal("buffered\nremoved    /desk/1\ncontent    /desk/2\nattributes /desk/3\nadded      /desk/new\n",
            output);

        // Machines without a mount: one has a key of its own, the other a copy of the mount's.
        string other = Machine(Cluster, "other", Limits.FirstClientId + 1);
        JsonElement list = Json("list", "--cluster", other);
        // The first command has left the machine's only key free.
        Snapshot("list", "--cluster", other);
        Assert.Contains("is in use", Refusal("list", "--cluster", Machine(Cluster, "copy", Limits.FirstClientId)));
        string undo = list.GetProperty("restore").GetProperty("undo").GetString()!;
        Assert.Equal("new\n", Cluster.Work(Drive, $"cat '.snapshots/{undo}/desk/new'"));

        uint id = list.GetProperty("snapshots").EnumerateArray()
            .Single(one => one.GetProperty("name").GetString() == "monday").GetProperty("id").GetUInt32();
        MemberChange proposal = ChangeOf.Command(new DriveCommand([id]).Encode())
            .ProposedTo(Cluster.Config);
        Assert.Contains($"{id} is \"monday\" of", Cluster.Bfs("sign", "--dry-run",
            PastedText.Encode(MemberChanges.ProposalPrefix, proposal.Bytes.Span)).Succeeded().Output);
        Snapshot("delete", "monday/", undo);
        Assert.DoesNotContain("monday", Cluster.Work(Drive, "ls .snapshots || true"));
    }

    [Fact]
    public void A_mounted_snapshot_is_no_path_to_restore_and_its_deletion_warns()
    {
        _ = Drive;
        Snapshot("create", "first");
        Snapshot("create", "second");
        // Another test copies the second client's key.
        string mounted = Cluster.Mount("second", "-o", "snapshot=second", "--client", $"{Limits.FirstClientId + 2}");

        CommandResult result = Cluster.Bfs("snapshot", "restore", "first", mounted);
        // The administrator's machine has neither the mount nor a client's key.
        string administrator = Machine(Cluster, "administrator", client: null);
        File.Copy(Cluster.Files.AdministratorKey, new ClusterDirectory(administrator).AdministratorKey);
        CommandResult deletion = Cluster.Bfs("snapshot", "delete", "second", "--cluster", administrator).Succeeded();

        Cluster.Bfs("unmount", mounted).Succeeded();
        Assert.Contains($":{mounted}; programs that read it", deletion.Error);
        Assert.Contains("deleted second", deletion.Output);
        Assert.Contains("on the mount of another snapshot", result.Error);
    }

    [Fact]
    [Trait("Category", "Long")]
    public void A_restore_of_the_whole_drive_asks_on_a_terminal() =>
        Assert.Equal("Roll the whole drive back\nnothing was changed\nnew\n", Cluster.Work(Drive, $"""
            {s_bfs}
            export -f bfs; bfs snapshot create asked &> /dev/null; echo new > new
            echo n | SHELL=/bin/bash script -qc 'bfs snapshot restore asked' /dev/null \
                | grep -o 'Roll the whole drive back\|nothing was changed' || true
            cat new
            """));

    [Theory]
    [Trait("Category", "Long")]
    [InlineData("for-json", "--json")]
    [InlineData("for-pipe", "| cat")]
    public void A_restore_whose_output_is_for_a_program_does_not_ask(string name, string ending) =>
        Assert.Equal("gone\n", Cluster.Work(Drive, $"""
            {s_bfs}
            export -f bfs; bfs snapshot create {name} &> /dev/null; echo new > after-{name}
            echo n | SHELL=/bin/bash script -qc 'bfs snapshot restore {name} {ending}' /dev/null > /dev/null
            cat after-{name} 2> /dev/null || echo gone
            """));

    [Fact]
    [Trait("Category", "Long")]
    public void The_printed_undo_removes_a_path_that_is_not_utf_8() =>
        Assert.Equal("dry run\nback\ngone\n", Cluster.Work(Drive, $"""
            {s_bfs}
            mkdir $'caf\351'; cd $'caf\351'; echo back > $'\377 x'
            bfs snapshot create latin &> /dev/null; rm $'\377 x'
            bfs snapshot restore latin $'\377 x' --dry-run 2>&1 | grep -o '^dry run'; ls
            undo=$(bfs snapshot restore latin $'\377 x' 2>&1 | sed -n 's/^to undo this: //p'); cat $'\377 x'
            eval "$undo" &> /dev/null; ls; echo gone
            """));

    [Fact]
    public void A_removed_working_directory_is_named_as_the_problem() =>
        Assert.Contains("the working directory was removed", Cluster.Work(Drive, $"""
            {s_bfs}
            mkdir gone; cd gone; rmdir ../gone; bfs snapshot list --mount . 2>&1 || true
            """));

    [Fact]
    [Trait("Category", "Long")]
    public void A_replaced_replica_serves_all_snapshots_after_another_has_failed()
    {
        using var cluster = new ClusterFixture();
        string drive = cluster.Start("--size", "64M").Mount("drive");
        cluster.Work(drive, $"mkdir home; cd home\n{Tree}");
        string[] expected = [.. Enumerable.Range(1, 5).Select(round => cluster.Work(drive, $"""
            {s_bfs}
            cd home; rm docs/1{round}; echo {round} >> docs/2{round}; echo {round} 1<> hard
            bfs snapshot create s{round} &> /dev/null
            {Manifest}
            """))];
        cluster.Work(drive, "rm -r home");
        cluster.PassCheckpoint(drive);
        cluster.UnmountAllAndWait();

        cluster.Bfs("replica", "stop", "2").Succeeded();
        Directory.Delete(cluster.Files.Replica(new ReplicaId(2)), recursive: true);
        cluster.Bfs("replica", "replace", "2", "--host", "127.0.0.1", "--port", $"{cluster.Port + 52}").Succeeded();
        cluster.Bfs("replica", "start", "2").Succeeded();
        cluster.AwaitCaughtUp();
        cluster.Bfs("replica", "stop", "0").Succeeded();

        // Every result now needs the new replica's vote.
        drive = cluster.Mount("again");
        Assert.Equal(expected,
            Enumerable.Range(1, 5).Select(round => cluster.Work(drive, $"cd .snapshots/s{round}/home\n{Manifest}")));
    }

    [Fact]
    [Trait("Category", "Long")]
    public void Two_administrators_change_the_schedule_and_delete_without_a_mount()
    {
        using var cluster = new ClusterFixture();
        cluster.Start("--size", "64M");
        string second = Machine(cluster, "second", client: null);

        string output = cluster.Work("/", $$"""
            {{s_bfs}}
            signed() { bfs sign --cluster '{{second}}' $(bfs snapshot "$@" | grep -o 'bfs-proposal-.*') < /dev/null; }
            key=$(bfs administrator key --name b --cluster '{{second}}' | grep -o 'b=bfs-key-[^ ]*' | head -1)
            bfs administrator set administrator $key --signatures 2
            bfs snapshot create a
            signed delete a
            signed schedule --minutely 2 --daily 3
            signed schedule --keep-at-least 2 days --minutely 0 --force
            bfs snapshot schedule --json
            bfs snapshot list --json
            """);

        Assert.Contains(" is \"a\" of ", output);
        Assert.Contains("""{"minutely":0,"hourly":0,"daily":3,"weekly":0,"keepAtLeastSeconds":172800}""", output);
        Assert.DoesNotContain("\"name\":\"a\"", output);
    }

    /// <summary>Another machine's directory of the cluster, with the key of one client or of none.</summary>
    private static string Machine(ClusterFixture cluster, string name, int? client)
    {
        var copy = new ClusterDirectory(cluster.PathOf(name));
        Directory.CreateDirectory(copy.Keys);
        File.Copy(cluster.Files.ClusterFile, copy.ClusterFile);
        if (client is { } id)
        {
            File.Copy(cluster.Files.ClientKey(new ClientId(id)), copy.ClientKey(new ClientId(id)));
        }
        return copy.Path;
    }

    private string Snapshot(params string[] arguments) => Cluster.Bfs(["snapshot", .. arguments]).Succeeded().Output;

    private JsonElement Json(params string[] arguments) =>
        JsonElement.Parse(Snapshot([.. arguments, "--json"]));

    private string Refusal(params string[] arguments)
    {
        CommandResult result = Cluster.Bfs(["snapshot", .. arguments]);
        Assert.Equal(1, result.ExitCode);
        return result.Error;
    }

    /// <summary>Without the checks of "bfs snapshot".</summary>
    private void Sign(DriveCommand command)
    {
        var made = new MemberChanges(Cluster.Files).Make(ChangeOf.Command(command.Encode()));
        Assert.NotNull(made);
    }

    /// <summary>The mounted drive of this class's tests. It starts at its first use.</summary>
    public sealed class Shared : IDisposable
    {
        private readonly ClusterFixture _cluster = new() { TakesFaults = true };
        private readonly Lazy<string> _drive;

        public Shared() => _drive = new(() => _cluster.Start("--size", "48M").Mount("drive"));

        internal ClusterFixture Cluster => _cluster;

        internal string Drive => _drive.Value;

        public void Dispose() => _cluster.Dispose();
    }
}
