namespace BfsTests.Commands;

/// <summary>The Debian package's scripts under the real dpkg, in packages that have only a stand-in runtime.</summary>
public sealed class PackageRuntimeTests : IDisposable
{
    private const string Runtimes = "usr/lib/bfs/shared/Microsoft.NETCore.App";

    private readonly TempDirectory _directory;
    private int _version;

    public PackageRuntimeTests()
    {
        Assert.SkipUnless(File.Exists("/usr/bin/dpkg"), "needs dpkg");
        _directory = new TempDirectory();
        Run("mkdir -p root/var/lib/dpkg/{info,updates}; touch root/var/lib/dpkg/status");
    }

    /// <summary>The runtimes that still have their file.</summary>
    private string Installed => Run($"cd root/{Runtimes}; dirname */library | xargs").Trim();

    private string Diversions => Run("dpkg-divert --root root --list");

    public void Dispose() => _directory.Dispose();

    [Fact]
    public void The_previous_runtime_stays_until_the_runtime_changes_again()
    {
        Dpkg($"--install {Package("10.0.1")}");
        Dpkg($"--unpack {Package("11.0.0")}");
        Assert.Equal("10.0.1 11.0.0", Installed);
        Dpkg("--configure bfs-drive");
        Assert.Equal("10.0.1 11.0.0", Installed);
        Dpkg($"--install {Package("11.0.0")}");
        Assert.Equal("10.0.1 11.0.0", Installed);
        Assert.Empty(Run("find root -name '*.unused'"));
        Dpkg($"--install {Package("11.0.1")}");
        Assert.Equal("11.0.0 11.0.1", Installed);
        Assert.Empty(Diversions);
    }

    [Fact]
    public void An_upgrade_that_was_only_unpacked_leaves_no_diversion_after_the_next_one()
    {
        Dpkg($"--install {Package("10.0.1")}");
        Dpkg($"--unpack {Package("11.0.0")}");
        Dpkg($"--install {Package("11.0.1")}");
        Assert.Empty(Diversions);
    }

    [Fact]
    public void An_aborted_upgrade_leaves_the_installed_runtime_and_no_diversion()
    {
        Dpkg($"--install {Package("10.0.1")}");
        Dpkg($"--install {Package("11.0.0", failsBeforeUnpacking: true)} || true");
        Assert.Equal("10.0.1", Installed);
        Assert.Empty(Diversions);
    }

    [Theory]
    [InlineData("--install")]
    [InlineData("--unpack")]
    public void A_removal_takes_the_previous_runtime_too(string upgrade)
    {
        Dpkg($"--install {Package("10.0.1")}");
        Dpkg($"{upgrade} {Package("11.0.0")}");
        Dpkg("--remove bfs-drive");
        Assert.False(Directory.Exists(_directory.File("root/usr/lib/bfs")));
        Assert.Empty(Diversions);
    }

    /// <returns>The file of the package's next version.</returns>
    private string Package(string runtime, bool failsBeforeUnpacking = false)
    {
        string name = $"package-{++_version}";
        Run($"""
            umask 022; mkdir -p {name}/DEBIAN {name}/{Runtimes}/{runtime}; touch {name}/{Runtimes}/{runtime}/library
            printf '%s\n' 'Package: bfs-drive' 'Version: {_version}' 'Architecture: all' 'Maintainer: nobody' \
                'Description: a stand-in' > {name}/DEBIAN/control
            for script in preinst postinst prerm postrm; do
                sed s/@RUNTIME@/{runtime}/ '{Repository.Root}/packaging/debian/maintainer-script' > script
                install script {name}/DEBIAN/$script
            done
            {(failsBeforeUnpacking ? $"echo 'exit 1' >> {name}/DEBIAN/preinst" : "")}
            dpkg-deb --build {name}
            """);
        return name + ".deb";
    }

    private void Dpkg(string arguments) => Run("PATH=$PATH:/usr/sbin:/sbin dpkg --root \"$PWD/root\" --log /dev/null "
        + $"--force-not-root --force-script-chrootless --force-unsafe-io {arguments}");

    private string Run(string script) => Shell.Run(_directory.Path, script);
}
