using BfsClient.Commands.Machine;

namespace BfsTests.Commands;

/// <summary>The script that packages install as bfs, mount.bfs and umount.fuse.bfs.</summary>
public sealed class InstalledCommandTests : IDisposable
{
    private readonly TempDirectory _temp = new();

    public void Dispose() => _temp.Dispose();

    [Theory]
    [InlineData("bfs", "status --json", "status --json")]
    [InlineData("mount.bfs", "bfs:/srv/b /mnt -o rw", "mount-helper bfs:/srv/b /mnt -o rw")]
    [InlineData("mount.fuse.bfs", "bfs:/srv/b /mnt -o remount", "mount-helper bfs:/srv/b /mnt -o remount")]
    [InlineData("umount.fuse.bfs", "/mnt -l", "umount-helper /mnt -l")]
    public void The_command_s_name_selects_its_function(string name, string arguments, string command)
    {
        // The runtime is beside the script, whatever leads there; mount(8) may give no environment.
        string installed = _temp.File("lib dir");
        Directory.CreateDirectory(installed);
        File.Copy(Path.Combine(Repository.Root, "packaging", "bfs"), Path.Combine(installed, "bfs"));
        string runtime = Path.Combine(installed, "dotnet");
        File.WriteAllText(runtime, "#!/bin/sh\necho \"$@\"\nsh -c 'command -v env'\n");
        File.SetUnixFileMode(runtime, UnixFileMode.UserRead | UnixFileMode.UserExecute);
        File.CreateSymbolicLink(_temp.File(name), "lib dir/bfs");
        string said = Programs.Output("/usr/bin/env",
            ["-i", _temp.File(name), .. arguments.Split(' ')]);
        Assert.Equal($"{installed}/bfs.dll {command}", said.Split('\n')[0]);
        Assert.EndsWith("/env", said, StringComparison.Ordinal);
    }
}
