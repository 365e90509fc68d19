namespace BfsTests.Commands;

/// <summary>scripts/common.sh, and the arguments of mount.sh.</summary>
public sealed class ScriptHelperTests
{
    /// <summary>The functions stand for a machine without .NET, whose apt knows nothing until it has updated.</summary>
    [Fact]
    public void A_fresh_container_updates_its_package_lists_to_find_the_SDK()
    {
        using var scratch = new ClusterFixture();
        string output = scratch.Work(scratch.PathOf(""), $$"""
            BFS_ROOT='{{Repository.Root}}'
            . "$BFS_ROOT/scripts/common.sh"
            find_dotnet() { [ -e installed ]; }
            apt-cache() { [ -e updated ]; }
            as_root() { case "$*" in *update*) touch updated ;; *install*dotnet-sdk-11.0) touch installed ;; esac; }
            require_sdk
            ls
            """);
        Assert.EndsWith("installed\nupdated\n", output, StringComparison.Ordinal);
    }

    /// <summary>The copy of mount.sh finds stand-ins for the functions that would build and run anything.</summary>
    [Theory]
    [InlineData("--size 500 MB drive", "500 MB", "drive")]
    [InlineData("drive --size=1.5 t", "1.5 t", "drive")]
    [InlineData("--size 64M G", "64M", "G")]
    public void The_mount_script_takes_a_unit_as_a_word_of_its_own(string arguments, string size, string mountPoint)
    {
        using var scratch = new ClusterFixture();
        string output = scratch.Work(scratch.PathOf(""), $$"""
            mkdir scripts
            sed '/^need_fuse$/d' '{{Repository.Root}}/mount.sh' > mount.sh
            cp '{{Repository.Root}}/scripts/common.sh' scripts
            echo 'build_if_needed() { :; }; run_bfs() { printf "<%s>" "$@"; }' >> scripts/common.sh
            BFS_JIT=1 bash mount.sh {{arguments}}
            """);
        Assert.Contains($"<--size><{size}>", output, StringComparison.Ordinal);
        Assert.Contains($"<mount><{mountPoint}>", output, StringComparison.Ordinal);
    }
}
