using BfsClient.Commands.Machine;
using BfsClient.Commands.Mounts;
using BfsClient.Commands.Service;
using BfsClient.Commands.Terminal;
using BfsClient.Mount.Fuse;
using BfsCore.Hosting;
using Microsoft.Extensions.Logging;

namespace BfsTests.Commands;

/// <summary>What systemd and mount(8) are told, and what they tell.</summary>
[SupportedOSPlatform("linux")]
public sealed class ServiceUnitTests
{
    /// <summary>As systemd-escape --path writes them.</summary>
    [Theory]
    [InlineData("/srv/bfs", "srv-bfs")]
    [InlineData("/home/a/.bfs/", "home-a-.bfs")]
    [InlineData("/.x", @"\x2ex")]
    [InlineData("/my drive-2", @"my\x20drive\x2d2")]
    [InlineData("/é", @"\xc3\xa9")]
    [InlineData("/", "-")]
    public void Paths_become_parts_of_names(string path, string name) => Assert.Equal(name, Systemd.Escape(path));

    [Fact]
    public void Words_reach_a_program_as_they_are() => Assert.Equal(
        """/usr/bin/bfs "/a b" 50%% $$x "a\"\\" "" """.TrimEnd(),
        Systemd.CommandLine(["/usr/bin/bfs", "/a b", "50%", "$x", "a\"\\", ""]));

    [Fact]
    public void Control_characters_in_paths_add_no_line_to_a_unit()
    {
        var directory = new ClusterDirectory("/srv/5%/a\nUser=root\r\u001b\\");
        ServiceUnit unit = ServiceUnit.Mount(directory, "alice", ["/usr/bin/bfs"], "/mnt/\nExecStartPre=x\\", "");
        string[] lines = unit.Text.Split('\n');
        Assert.Equal(ServiceUnit.Mount(new ClusterDirectory("/a"), "alice", ["/usr/bin/bfs"], "/b", "").Text
            .Split('\n').Length, lines.Length);
        Assert.DoesNotContain(lines, line => line.Any(char.IsControl) || line.EndsWith('\\'));
        Assert.Contains("""
            ExecStart=/usr/bin/bfs mount "/mnt/\x0aExecStartPre=x\\" --foreground --wait 60 --cluster "/srv/5%%/a\x0aUser=root\x0d\x1b\\"
            """, lines);
        Assert.Contains("RequiresMountsFor=/srv/5%%", lines);
        Assert.True(unit.BelongsTo(directory));
        Assert.False(unit.BelongsTo(new ClusterDirectory("/srv/5%/a")));
    }

    [Fact]
    public void A_unit_keeps_its_log_level_until_another_is_named()
    {
        ServiceUnit plain = ServiceUnit.Replicas(new ClusterDirectory("/srv/b"), "alice", ["/usr/bin/bfs"]);
        ServiceUnit mount = ServiceUnit.Mount(new ClusterDirectory("/srv/b"), "alice", ["/usr/bin/bfs"], "/m", "");
        ServiceUnit verbose = plain.WithLogLevel(LogLevel.Debug, [plain]);
        Assert.Contains("\n[Service]\nEnvironment=BFS_LOG_LEVEL=debug\n", verbose.Text, StringComparison.Ordinal);
        Assert.Equal(plain, plain.WithLogLevel(null, [plain]));
        Assert.Equal(verbose, plain.WithLogLevel(null, [mount, verbose]));
        Assert.Equal(mount, mount.WithLogLevel(null, [mount, verbose]));
        Assert.Equal(LogLevel.Error, plain.WithLogLevel(LogLevel.Error, [verbose]).LogLevel);
    }

    [Fact]
    public void A_unit_of_an_earlier_release_is_found_though_its_path_ends_with_a_slash() =>
        Assert.True(new ServiceUnit("", "# Cluster: /srv/b/\n[Unit]\n").BelongsTo(new ClusterDirectory("/srv/b")));

    [Fact]
    public void Long_paths_get_short_names_of_their_own()
    {
        string path = "/" + new string('é', 60);
        string[] names = [Systemd.UnitName("bfs-mount-", path + "a"), Systemd.UnitName("bfs-mount-", path + "b")];
        Assert.All(names, name => Assert.Equal(255, name.Length));
        Assert.Distinct(names);
    }

    [Fact]
    public void A_drive_is_mounted_over_a_placeholder_from_the_automounters_process_group()
    {
        string[] table =
        [
            "40 1 0:33 / /mnt/b rw shared:2 - autofs systemd-1 rw,fd=52,pgrp=1,timeout=0,minproto=5,direct",
            "41 40 0:34 / /mnt/b rw shared:3 - fuse.bfs bfs:/srv/b rw,user_id=0,group_id=0",
        ];
        Assert.Null(MountTable.Find(table[..1], "/mnt/b"));
        Assert.Equal("fuse.bfs", MountTable.Find(table, "/mnt/b")?.FileSystemType);
        Assert.True(Automounter.HasGroup(table, "1"));
        Assert.False(Automounter.HasGroup(table, "12"));
    }

    [Fact]
    public void A_unit_runs_one_command_as_the_owner_after_the_network()
    {
        ServiceUnit unit = ServiceUnit.Mount(new ClusterDirectory("/srv/b"), "alice", ["/usr/bin/bfs"], "/mnt/b", "ro");
        Assert.Equal("/etc/systemd/system/bfs-mount-mnt-b.service", unit.Path);
        string[] lines = unit.Text.Split('\n');
        Assert.Contains("User=alice", lines);
        Assert.Contains("ExecStart=/usr/bin/bfs mount /mnt/b --foreground --wait 60 --cluster /srv/b -o ro", lines);
        Assert.Contains("Restart=on-failure", lines);
        Assert.Contains("Before=remote-fs.target", lines.TakeWhile(line => line != "[Service]"));
        Assert.Contains("WantedBy=multi-user.target", lines);
        string after = Assert.Single(lines, line => line.StartsWith("After=", StringComparison.Ordinal));
        Assert.Contains("network-online.target", after, StringComparison.Ordinal);
        // The drive goes before the replicas when the machine stops.
        Assert.Contains(ServiceUnit.Replicas(new ClusterDirectory("/srv/b"), "alice", ["/usr/bin/bfs"]).Name, after,
            StringComparison.Ordinal);
    }

    [Fact]
    public void Sources_of_fstab_name_the_cluster_and_sloppy_mounts_leave_out_foreign_words()
    {
        Assert.Equal("/srv/b", MountHelperCommands.ClusterOf("bfs:/srv/b").Path);
        Assert.Equal("/srv/b", MountHelperCommands.ClusterOf("/srv/b").Path);
        Assert.Throws<CommandException>(() => MountHelperCommands.ClusterOf("bfs:"));
        Assert.Equal("rw,_netdev,timeo=5", MountHelperCommands.Understood("rw,vers=4,_netdev,timeo=5,timeo=x"));
    }

    [Fact]
    public void A_mount_helper_is_written_again_for_another_program_unless_a_package_owns_it()
    {
        string earlier = MountHelpers.Script(["dotnet", typeof(ServiceUnitTests).Assembly.Location], "mount-helper");
        string wanted = MountHelpers.Script(["dotnet", "/opt/new/bfs.dll"], "mount-helper");
        string packaged = File.ReadAllText(Path.Combine(Repository.Root, "packaging", "bfs"));
        Assert.True(MountHelpers.IsOutdated(earlier, wanted));
        Assert.False(MountHelpers.IsOutdated(wanted, wanted));
        Assert.False(MountHelpers.IsOutdated(packaged, wanted));
    }
}
