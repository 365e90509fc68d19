using BfsClient.Commands.Machine;

namespace BfsTests.Commands;

/// <summary>The script that packages install as bfs, mount.bfs and umount.fuse.bfs.</summary>
public sealed class InstalledCommandTests : IDisposable
{
    private readonly TempDirectory _temp = new();

    public void Dispose() => _temp.Dispose();

    [Theory]
    [InlineData("sse4_2 popcnt avx", "x86-64-v2")]
    [InlineData("avx2 bmi1 bmi2 f16c fma abm", "x86-64-v2")]
    [InlineData("avx2 bmi1 bmi2 f16c fma abm movbe avx512f avx512cd", "x86-64-v3")]
    [InlineData("avx2 bmi1 bmi2 f16c fma abm movbe avx512f avx512bw avx512cd avx512dq avx512vl", "x86-64-v4")]
    public void A_processor_gets_the_highest_level_of_which_it_has_all_features(string flags, string level) =>
        Assert.Equal(level + "\n", Shell.Run(_temp.Path, $$"""
            grep() { echo 'flags : {{flags}}'; }; uname() { echo x86_64; }
            . '{{Repository.Root}}/packaging/processor-level'
            """));

    [Theory]
    [InlineData("bfs", "status --json", "status --json")]
    [InlineData("mount.bfs", "bfs:/srv/b /mnt -o rw", "mount-helper bfs:/srv/b /mnt -o rw")]
    [InlineData("mount.fuse.bfs", "bfs:/srv/b /mnt -o remount", "mount-helper bfs:/srv/b /mnt -o remount")]
    [InlineData("umount.fuse.bfs", "/mnt -l", "umount-helper /mnt -l")]
    public void The_command_s_name_selects_its_function(string name, string arguments, string command)
    {
        // The programs are beside the script, whatever leads there; mount(8) may give no environment.
        string installed = _temp.File("lib dir");
        Directory.CreateDirectory(installed);
        Shell.Run(installed, $"cp '{Repository.Root}'/packaging/{{bfs,processor-level}} .");
        string level = Programs.Output(Path.Combine(installed, "processor-level"));
        string program = Path.Combine(Directory.CreateDirectory(Path.Combine(installed, level)).FullName, "bfs");
        File.WriteAllText(program, "#!/bin/sh\necho \"$@\"\nsh -c 'command -v env'\n");
        File.SetUnixFileMode(program, UnixFileMode.UserRead | UnixFileMode.UserExecute);
        File.CreateSymbolicLink(_temp.File(name), "lib dir/bfs");
        string said = Programs.Output("/usr/bin/env",
            ["-i", _temp.File(name), .. arguments.Split(' ')]);
        Assert.Equal(command, said.Split('\n')[0]);
        Assert.EndsWith("/env", said, StringComparison.Ordinal);
    }
}
