namespace BfsTests.Mounted;

/// <summary>Callers who are not root and may do more than their user: in containers, above all.</summary>
[Collection("Mounted")]
public sealed class CapabilityTests : ClusterTest
{
    private const string AsUser = "setpriv --reuid 1000 --regid 1000 --clear-groups";

    /// <summary>An image with files of its root and of its user 1, as "lower"; and where changes go.</summary>
    private const string MakeImage = """
        mkdir -p lower/etc lower/home/old lower/fixed upper work merged
        echo one | tee lower/etc/shadow lower/home/{kept,removed,old/file} lower/fixed/file lower/program > /dev/null
        chown 0:1 lower/etc/shadow lower/program; chmod 0 lower/etc/shadow
        setfacl -m u:7:r lower/program; chmod 6755 lower/program; setcap cap_net_raw=ep lower/program
        chown -R 1:1 lower/home; chmod 700 lower/home; chmod 555 lower/fixed

        """;

    /// <summary>What root does in a container, then its user; and what they leave.</summary>
    private const string UseImage = """
        cd merged
        echo two | tee -a etc/shadow fixed/file > /dev/null; touch program; mv home/kept home/moved
        touch writable; chmod 4777 writable; mkdir made; chown 1:1 made; mkdir -m 555 made/locked; mv made/locked .
        touch made/listed; chown 1 made/listed; setfacl -m u:7:r made/listed; touch made/listed
        setfacl -m u:8:w made/listed; rm made/listed
        setpriv --reuid 1 --regid 1 --clear-groups bash -ec '
            cd home; echo two >> moved; rm removed; echo anew > removed; rm -r old; mkdir old; ln -s moved kept
            echo two >> ../writable; cat ../etc/shadow || true'
        find . -mindepth 1 -printf '%p %m %U:%G\n' | LC_ALL=C sort; cat etc/shadow fixed/file home/{kept,removed}
        getcap program
        cd ..; umount merged
        """;

    private const string Left = """
        cat: ../etc/shadow: Permission denied
        ./etc 755 0:0
        ./etc/shadow 0 0:1
        ./fixed 555 0:0
        ./fixed/file 644 0:0
        ./home 700 1:1
        ./home/kept 777 1:1
        ./home/moved 644 1:1
        ./home/old 755 1:1
        ./home/removed 644 1:1
        ./locked 555 0:0
        ./made 755 1:1
        ./program 6755 0:1
        ./writable 777 0:0
        one
        two
        one
        two
        one
        two
        anew
        program cap_net_raw=ep

        """;

    private const string Options = "allow_other", Cached = Options + ",attr_timeout=600,entry_timeout=600";

    public CapabilityTests() => SkipUnlessRoot("acts as other users");

    [Fact]
    [Trait("Category", "Long")]
    public void The_users_of_a_container_change_an_overlay_that_root_has_mounted()
    {
        SkipWithoutOverlay();
        Assert.Equal(Left, WorkInOverlay($"""
            unshare --mount bash -eu <<'END'
            umask 022; {MakeImage}
            mount -t overlay overlay -o lowerdir=lower,upperdir=upper,workdir=work merged
            {UseImage}
            END
            """));
    }

    /// <summary>As podman does it: the user is root there, and has further users from 100 000 on.</summary>
    [Fact]
    public void An_ordinary_user_has_a_container_on_the_drive()
    {
        SkipWithoutOverlay();
        Assert.SkipUnless(Cluster.Run("bash", "-c", $"{AsUser} unshare -rm true").ExitCode == 0,
            "users may not make namespaces here");
        Assert.Equal(Left, WorkInOverlay($$"""
            mkdir own; chown 1000:1000 own; cd own
            {{AsUser}} unshare --user --mount sleep 300 & holder=$!
            trap "kill $holder" EXIT
            until [ "$(cat /proc/$holder/comm)" = sleep ]; do kill -0 $holder; sleep 0.01; done
            for map in uid_map gid_map; do env printf '0 1000 1\n1 100000 65536\n' > /proc/$holder/$map; done
            nsenter --target $holder --user --mount --wd bash -eu <<'END'
            umask 022; {{MakeImage}}
            mount -t overlay overlay -o lowerdir=lower,upperdir=upper,workdir=work,userxattr merged
            {{UseImage}}
            END
            """));
    }

    [Fact]
    public void A_capability_allows_what_it_stands_for_and_no_more()
    {
        Assert.Equal("""
            cat: private/file: Permission denied
            secret
            ./
            ./file
            tee: private/file: Permission denied
            rm: cannot remove 'private/file': Permission denied
            chown: changing ownership of 'private': Operation not permitted
            7
            secret
            more

            """, Work($$"""
            with() { {{AsUser}} --inh-caps +$1 --ambient-caps +$1 "${@:2}"; }
            mkdir -m 700 private; echo secret > private/file; chmod 600 private/file
            {{AsUser}} cat private/file || true
            with dac_read_search cat private/file
            with dac_read_search tar -C private -cf - . | tar -tf -
            echo more | with dac_read_search tee -a private/file > /dev/null || true
            with dac_read_search rm -f private/file || true
            with dac_override chown 7 private || true
            with chown chown 7 private; stat -c %u private
            echo more | with dac_override tee -a private/file > /dev/null; cat private/file
            """));
    }

    [Fact]
    public void A_program_that_gives_away_a_file_without_a_name_takes_its_setuid() =>
        Assert.Equal("0o100755\n", Work("""
            python3 -c 'import os; f = os.open(".", os.O_TMPFILE | os.O_RDWR); os.chmod(f, 0o6755); os.chown(f, 7, 7)
            print(oct(os.stat(f).st_mode))'
            """));

    /// <summary>The kernel lets these calls pass, as it would for a caller with capabilities.</summary>
    [Fact]
    [Trait("Category", "Long")]
    public void A_user_who_just_lost_a_right_on_another_machine_is_not_taken_for_capable()
    {
        (string drive, string other) = CachingDriveAndAnother("rw");
        Assert.Equal("""
            touch: cannot touch 'open/new': Permission denied
            rm: cannot remove 'open/file': Permission denied
            cat: readable: Permission denied
            chmod: changing permissions of 'own': Operation not permitted
            rm: cannot remove 'sticky/own': Operation not permitted
            secret
            chmod: changing permissions of 'own': Operation not permitted
            chmod: changing permissions of 'own': Operation not permitted
            777

            """, Cluster.Work(drive, $$"""
            mkdir -m 777 open; mkdir -m 1777 sticky; echo secret | tee open/file readable own sticky/own > /dev/null
            chown 1000 own sticky/own; stat . open open/file readable own sticky sticky/own > /dev/null
            (cd {{other}}; chmod 755 open; chmod 600 readable; chown 7 own sticky/own)
            {{AsUser}} bash -c 'touch open/new; rm -f open/file; cat readable; chmod 777 own; rm -f sticky/own; true'
            # What a caller really has counts all the same, and nothing else does.
            with() { {{AsUser}} --inh-caps +$1 --ambient-caps +$1 "${@:2}"; }
            with dac_read_search cat readable
            with dac_override chmod 777 own || true
            with sys_admin bash -c 'unshare -r chmod 777 own 2> /dev/null || chmod 777 own' || true
            with fowner chmod 777 own; stat -c %a own
            """));
    }

    /// <summary>The mode is the same before and after: only the list tells.</summary>
    [Fact]
    public void Capabilities_override_an_access_list_and_a_list_that_was_just_changed_counts()
    {
        (string drive, string other) = CachingDriveAndAnother("rw");
        Assert.Equal("secret\nsecret\ncat: file: Permission denied\n", Cluster.Work(drive, $$"""
            echo secret > file; chmod 600 file; setfacl -m u:1000:r,u:7:r file
            setpriv --reuid 8 --regid 8 --clear-groups --inh-caps +dac_override --ambient-caps +dac_override cat file
            {{AsUser}} cat file; {{AsUser}} test -r file
            setfacl -x u:1000 {{other}}/file
            {{AsUser}} cat file || true
            """));
    }

    private static void SkipWithoutOverlay() => Assert.SkipUnless(
        File.ReadAllText("/proc/filesystems").Contains("overlay", StringComparison.Ordinal), "no overlayfs is loaded");

    /// <summary>An earlier kernel may lack the fix that semantics.md names, and lose files as names expire.</summary>
    private string WorkInOverlay(string script) =>
        Work(script, Environment.OSVersion.Version < new Version(7, 3) ? Cached : Options);

    private string Work(string script, string options = Options)
    {
        string drive = BorrowDrive(options);
        return Cluster.Work(drive, $"chmod 755 . ..\n{script}");
    }

    private (string, string) CachingDriveAndAnother(string otherOptions)
    {
        string[] drives = Borrow(Cached, otherOptions);
        Cluster.Work(drives[0], "chmod 755 . ..");
        return (drives[0], drives[1]);
    }
}
