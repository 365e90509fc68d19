using BfsDrive.Protocol;

namespace BfsTests.Mounted.InProcess;

/// <summary>
/// Real programs on a drive over the real file service: compilers, version control, databases, archives. The service
/// runs in the relay's process and completes operations some turns of the event loop later.
/// </summary>
[Trait("Category", "Mounted")]
[Collection("Mounted")]
public sealed class MountedWorkTests : IDisposable
{
    private readonly TestDrive _service = new(1L << 30) { FollowsWallClock = true };

    public void Dispose() => _service.Dispose();

    [MountedFact]
    public void Archives_unpack_equal() => OnADrive("""
        mkdir /tmp/bfs-tree-$$; trap 'rm -rf /tmp/bfs-tree-$$' EXIT
        for d in 3 4 12 20; do mkdir /tmp/bfs-tree-$$/d$d; for f in $(seq 20); do
          head -c $((RANDOM * d / 8)) /dev/urandom > /tmp/bfs-tree-$$/d$d/f$f; done; ln -s f1 /tmp/bfs-tree-$$/d$d/link; done
        chmod 640 /tmp/bfs-tree-$$/d3/*; touch -d '2001-02-03 04:05:06.789' /tmp/bfs-tree-$$/d4/f4
        tar -C /tmp -c bfs-tree-$$ | tar x
        diff -r --no-dereference /tmp/bfs-tree-$$ bfs-tree-$$
        (cd /tmp; find bfs-tree-$$ -printf '%P %y %m %s %Ts %l\n' | grep -v ' d ' | sort) > before
        (find bfs-tree-$$ -printf '%P %y %m %s %Ts %l\n' | grep -v ' d ' | sort) > after
        cmp before after
        cp -a bfs-tree-$$ copy; diff -r --no-dereference bfs-tree-$$ copy
        rm -rf copy bfs-tree-$$; test "$(ls)" = "$(printf 'after\nbefore')"
        """);

    [MountedFact]
    public void Git_works() => OnADrive("""
        export GIT_AUTHOR_NAME=a GIT_AUTHOR_EMAIL=a@b GIT_COMMITTER_NAME=a GIT_COMMITTER_EMAIL=a@b HOME=$PWD
        git init -q r; cd r
        for i in $(seq 12); do echo "line $i" >> a; echo $i > f$i; git add .; git commit -qm "commit $i"; done
        git gc -q; git fsck --strict; test $(git rev-list --count HEAD) = 12
        git checkout -q -b other HEAD~6; echo x > y; git add y; git commit -qm y; git merge -q -m m master || git merge -q -m m main
        git status --porcelain | wc -l | grep -qx 0; git clone -q . ../r2; diff -r --exclude .git . ../r2
        """);

    [MountedFact]
    public void Compilers_and_maps_work() => OnADrive("""
        for i in $(seq 4); do echo "int f$i(void) { return $i; }" > f$i.c; done
        { for i in $(seq 4); do echo "int f$i(void);"; done; echo 'int main(void) { int s = 0;'
          for i in $(seq 4); do echo "s += f$i();"; done; echo 'return s == 10 ? 0 : 1; }'; } > main.c
        printf 'SRC := $(wildcard *.c)\nprog: $(SRC:.c=.o)\n\tgcc -o $@ $^\n%%.o: %%.c\n\tgcc -c -o $@ $<\n' > Makefile
        make -s -j2; ./prog; touch f1.c; make -s; ./prog
        """);

    [MountedTheory]
    [InlineData("", "DELETE")]
    [InlineData("strict", "DELETE")]
    [InlineData("", "WAL")]
    [InlineData("strict", "WAL")]
    public void Sqlite_works(string options, string journal)
    {
        Assert.SkipWhen((options, journal) is ("strict", "WAL") && Environment.OSVersion.Version < new Version(6, 6),
            "strict mounts map from Linux 6.6 on");
        OnADrive($$"""
            sqlite3 db 'PRAGMA journal_mode={{journal}}; CREATE TABLE t(a INTEGER PRIMARY KEY, b TEXT);' >/dev/null
            { echo 'BEGIN;'; for i in $(seq 2000); do echo "INSERT INTO t(b) VALUES('row $i');"; done
              echo 'COMMIT;'; } | sqlite3 db
            for i in $(seq 5); do sqlite3 db "INSERT INTO t(b) VALUES('single $i'); DELETE FROM t WHERE a = $i;"; done
            test "$(sqlite3 db 'PRAGMA integrity_check; SELECT COUNT(*) FROM t;')" = "$(printf 'ok\n2000')"
            """, options);
    }

    [MountedTheory]
    [InlineData("")]
    [InlineData("strict")]
    [Trait("Category", "Long")]
    public void Large_and_sparse_files_keep_their_data(string options) => OnADrive("""
        head -c 100000000 /dev/urandom > /tmp/bfs-big-$$; trap 'rm -f /tmp/bfs-big-$$' EXIT
        cp /tmp/bfs-big-$$ big; cmp big /tmp/bfs-big-$$; test "$(stat -c %s big)" = 100000000
        dd if=/tmp/bfs-big-$$ of=odd bs=12345 status=none; cmp odd /tmp/bfs-big-$$
        dd if=/dev/urandom of=patch bs=1000 count=1 status=none
        dd if=patch of=big bs=1000 seek=7777 conv=notrunc status=none; dd if=patch of=/tmp/bfs-big-$$ bs=1000 seek=7777 conv=notrunc status=none
        cmp big /tmp/bfs-big-$$
        truncate -s 50000001 big; truncate -s 50000001 /tmp/bfs-big-$$; cmp big /tmp/bfs-big-$$
        truncate -s 1G hole; echo end >> hole; test "$(stat -c %s hole)" = 1073741828; test "$(tail -c 4 hole)" = end
        test $(stat -c %b hole) -lt 100; head -c 100000 hole | cmp - <(head -c 100000 /dev/zero)
        dd if=big of=direct bs=1M iflag=direct oflag=direct conv=notrunc status=none count=40; cmp -n 41943040 direct big
        """, options);

    [MountedFact]
    public void Ranges_of_zeros_have_room_and_may_make_a_file_longer() => OnADrive("""
        head -c 40000 /dev/urandom > before; cp before f
        fallocate --zero-range --offset 5000 --length 30000 --keep-size f; test $(stat -c %s f) = 40000
        { head -c 5000 before; head -c 30000 /dev/zero; tail -c 5000 before; } | cmp - f; test $(stat -c %b f) = 80
        fallocate --zero-range --offset 30000 --length 19000 f; test $(stat -c %s f) = 49000
        tail -c 19000 f | cmp - <(head -c 19000 /dev/zero); test $(stat -c %b f) = 96
        """);

    [MountedFact]
    public void Many_files_in_one_directory_are_listed_changed_and_removed() => OnADrive("""
        mkdir d; cd d; seq 1500 | xargs touch; test $(ls | wc -l) = 1500; test $(find . -type f | sort -u | wc -l) = 1500
        ls -l | tail -n +2 | wc -l | grep -qx 1500; find . -name '*7' -exec chmod 600 {} +
        test $(find . -perm 600 | wc -l) = 150; find . -type f -name '*1' -delete; test $(ls | wc -l) = 1350
        cd ..; rm -rf d; test -z "$(ls)"
        """);

    [MountedFact]
    public void Unlinked_files_stay_usable() => OnADrive("""
        echo content > a; exec 3<a 4>>a; rm a; echo more >&4; test "$(cat <&3)" = "$(printf 'content\nmore')"
        test ! -e a; echo new > a; exec 3<&- 4>&-; test "$(cat a)" = new
        echo one > b; exec 3<b; echo two > c; mv c b; test "$(cat <&3)" = one; test "$(cat b)" = two; exec 3<&-
        mkdir gone; cd gone; rmdir ../gone; ! touch x 2>/dev/null; cd ..
        """);

    [MountedFact]
    public void Parallel_writers_of_one_file_lose_nothing() => OnADrive("""
        truncate -s 8000000 f
        for i in 0 1 2 3 4 5 6 7; do (head -c 1000000 /dev/zero | tr '\0' "$i" | dd of=f bs=7777 seek=$((i * 1000000)) oflag=seek_bytes conv=notrunc status=none) & done; wait
        for i in 0 1 2 3 4 5 6 7; do head -c 1000000 /dev/zero | tr '\0' "$i"; done | cmp - f
        for i in $(seq 8); do (for j in $(seq 50); do echo "writer $i line $j" >> log; done) & done; wait
        test $(sort -u log | wc -l) = 400; test $(wc -l < log) = 400
        """);

    [MountedFact]
    public void A_full_drive_says_so_and_loses_nothing()
    {
        using TestDrive small = new(16 << 20) { FollowsWallClock = true };
        using MountedDrive drive = new(small[0], turns: 1);
        drive.Run("""
            head -c 1000000 /dev/urandom > kept; sum=$(sha256sum < kept)
            ! dd if=/dev/urandom of=full bs=64k 2> err.txt || exit 1; grep -q 'No space left' err.txt 
            ! cp full full2 2>/dev/null || exit 1
            rm -f full full2; test "$(sha256sum < kept)" = "$sum"; head -c 1000000 /dev/zero > again; test $(stat -c %s again) = 1000000
            """);
    }

    [MountedFact]
    public void Permissions_hold_for_others()
    {
        using MountedDrive drive = new(_service[0], "allow_other", turns: 1);
        drive.Run("""
            chmod 755 .; mkdir -m 750 shared; chgrp 4242 shared; echo x > shared/f; mkdir -m 1777 open
            as() { setpriv --reuid "$1" --regid "$2" --groups "$3" bash -c "$4"; }
            as 1001 1001 4242 'cat shared/f' | grep -qx x
            ! as 1001 1001 7 'cat shared/f' 2>/dev/null || exit 1
            as 1001 1001 7 'umask 022; echo mine > open/m; chmod 444 open/m; git init -q open/r; cp /bin/true open/t; chmod 4755 open/t; echo >> open/t'
            test "$(stat -c '%u %a' open/m)" = '1001 444'; test "$(stat -c %a open/t)" = 755
            ! as 1002 1002 7 'rm -f open/m' 2>/dev/null || exit 1
            as 1001 1001 7 'exec 3> open/ro; chmod 000 open/ro; echo still >&3'
            test "$(cat open/ro)" = still
            """);
    }

    [MountedFact]
    public void An_open_sees_what_another_mount_has_closed()
    {
        using MountedDrive first = new(_service[0], "attr_timeout=3600", turns: 1);
        using MountedDrive second = new(_service[1], "attr_timeout=3600", turns: 2);
        first.Run("echo 0 > f; mkdir d");
        for (int i = 1; i < 15; i++)
        {
            second.Run($"test \"$(cat f)\" = {i - 1}; head -c {i * 5000} /dev/zero | tr '\\0' x > g{i}; cat g{i} > "
                + $"d/h");
            first.Run($"test $(wc -c < d/h) = {i * 5000}; cmp g{i} d/h; echo {i} > f");
        }
        first.Run("exec 3< f");
        Assert.Equal("", first.Unmount());
        second.Run("rm -r d; test \"$(cat f)\" = 14");
    }

    /// <summary>The kernel believes that the file ends where it did when it last asked.</summary>
    [MountedFact]
    public void Appends_in_turns_with_another_mount_overwrite_nothing()
    {
        using MountedDrive first = new(_service[0], "attr_timeout=3600,entry_timeout=3600", turns: 1);
        using MountedDrive second = new(_service[1], "attr_timeout=3600,entry_timeout=3600", turns: 2);
        // A shell that appends asks for the end before.
        const string add = "add() { printf $1 | dd of=f oflag=append conv=notrunc status=none; }; ";
        first.Run("printf 0 > f; stat f");
        second.Run("stat f");
        for (int i = 1; i < 8; i++)
        {
            second.Run($"{add} add {i}");
            first.Run($"{add} add {i}; add {i}");
        }
        second.Run("test $(cat f) = 0111222333444555666777; printf xx > f");
        first.Run($"{add} add y; test $(cat f) = xxy; add z; test $(cat f) = xxyz; printf 0 > f");
        second.Run($"{add} add 1; test $(cat f) = 01");
        // One process that does it again and again.
        first.Run("""
            cat > add.c <<'EOF'
            #include <fcntl.h>
            #include <stdio.h>
            #include <sys/stat.h>
            #include <unistd.h>
            int main(void) {
              for (char command; read(0, &command, 1) == 1 && command != '\n'; printf("%c\n", command), fflush(stdout)) {
                struct stat about;
                stat("f", &about);
                char go;
                if (read(0, &go, 1) != 1) return 1;
                int file = open("f", O_WRONLY | O_APPEND);
                if (file < 0) return perror("open"), 1;
                if (write(file, &command, 1) != 1 || close(file) != 0) return 1;
              }
              return 0;
            }
            EOF
            gcc add.c -o add; printf 0 > f; mkfifo /tmp/bfs-in-$$ /tmp/bfs-out-$$; trap 'rm -f /tmp/bfs-in-$$ /tmp/bfs-out-$$' EXIT
            ./add < /tmp/bfs-in-$$ > /tmp/bfs-out-$$ & exec 5> /tmp/bfs-in-$$ 6< /tmp/bfs-out-$$
            for i in 1 2 3 4; do
              printf a >&5; sleep 0.1
              OTHER; printf x >&5; read -r line <&6; test "$line" = a
            done
            printf '\n' >&5; wait
            test "$(cat f)" = 0babababa || { cat f; exit 1; }
            """.Replace("OTHER",
                $"(cd {second.Directory} && printf b | dd of=f oflag=append conv=notrunc status=none)"));
    }

    /// <summary>The kernel does not ask for a file's end when it copies without showing the program the data.</summary>
    [MountedFact]
    public void Sendfile_copies_what_another_mount_has_added()
    {
        using MountedDrive first = new(_service[0], "attr_timeout=3600,entry_timeout=3600", turns: 1);
        using MountedDrive second = new(_service[1], "attr_timeout=3600,entry_timeout=3600", turns: 2);
        first.Run("""
            cat > copy.c <<'EOF'
            #include <fcntl.h>
            #include <sys/sendfile.h>
            int main(int count, char **paths) {
              int from = open(paths[1], O_RDONLY);
              ssize_t copied;
              while ((copied = sendfile(1, from, 0, 1 << 20)) > 0) continue;
              return copied != 0;
            }
            EOF
            gcc copy.c -o copy; touch f; test $(stat -c %s f) = 0
            """);
        foreach (int size in new[] { 1, 9, 4096, 4097, 5000, 300_000 })
        {
            second.Run($"head -c {size} /dev/urandom > f");
            first.Run($"./copy f > {second.Directory}/copied; ./copy f | wc -c | grep -qx {size}");
            second.Run("cmp f copied");
        }
    }

    [MountedFact]
    public void Mapped_writes_after_a_lazy_unmount_arrive()
    {
        using MountedDrive first = new(_service[0], turns: 1);
        using MountedDrive second = new(_service[1], turns: 1);
        // Earlier kernels drop the pages that munmap has only queued when the drive goes away.
        int needsSync = Environment.OSVersion.Version < new Version(6, 16) ? 1 : 0;
        // From outside: a working directory on the drive would keep it busy.
        MountedDrive.RunElsewhere($"cd /tmp; drive='{first.Directory}' sync={needsSync}\n" + """
            trap 'rm -f bfs-map-$$*' EXIT
            cat > bfs-map-$$.c <<'EOF'
            #include <fcntl.h>
            #include <stdlib.h>
            #include <string.h>
            #include <sys/mman.h>
            #include <unistd.h>
            int main(int count, char **arguments) {
              int file = open(arguments[1], O_RDWR | O_CREAT, 0644);
              if (ftruncate(file, 3 * 4096) != 0) return 1;
              char *memory = mmap(0, 3 * 4096, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
              close(file);
              if (system(arguments[2]) != 0) return count;
              memset(memory, 'x', 3 * 4096);
              if (NEEDS_SYNC && msync(memory, 3 * 4096, MS_SYNC) != 0) return 1;
              return munmap(memory, 3 * 4096);
            }
            EOF
            gcc -DNEEDS_SYNC=$sync bfs-map-$$.c -o bfs-map-$$; ./bfs-map-$$ "$drive/f" "umount -l $drive"
            """);
        Assert.Equal("", first.Unmount());
        second.Run("test $(tr -d x < f | wc -c) = 0; test $(stat -c %s f) = 12288");
    }

    [MountedFact]
    public void Truncation_through_an_open_file_uses_the_opener_s_credentials()
    {
        using MountedDrive drive = new(_service[0], "allow_other", turns: 1);
        drive.Run("""
            chmod 755 .; echo text > f; chgrp 4242 f; chmod 060 f
            cat > t.c <<'EOF'
            #include <fcntl.h>
            #include <pthread.h>
            #include <stdio.h>
            #include <unistd.h>
            static int file;
            static void *opener(void *unused) { file = open("f", O_WRONLY); return unused; }
            int main(void) {
              pthread_t thread;
              pthread_create(&thread, 0, opener, 0);
              pthread_join(thread, 0);
              usleep(400000);
              return ftruncate(file, 2) == 0 ? 0 : (perror("ftruncate"), 1);
            }
            EOF
            gcc -pthread t.c -o t; chmod 755 t
            setpriv --reuid 1001 --regid 1001 --groups 4242 ./t
            test $(stat -c %s f) = 2
            """);
    }

    /// <summary>
    /// Several readers share the kernel's pages, and open while the file changes: none may see less than was closed
    /// before.
    /// </summary>
    [MountedFact]
    public void No_opening_sees_less_than_was_closed_before_it()
    {
        const string program = """
            #include <fcntl.h>
            #include <stdio.h>
            #include <stdlib.h>
            #include <sys/mman.h>
            #include <sys/stat.h>
            #include <sys/wait.h>
            #include <time.h>
            #include <unistd.h>
            enum { Pages = 6, Readers = 4, PageLongs = 512 };
            static long content[Pages * PageLongs];
            static int read_on(const char *path, volatile long *closed, int seed) {
              for (srand(seed); *closed >= 0;) {
                long least = *closed, version;
                int file = open(path, O_RDONLY);
                struct stat about;
                if (fstat(file, &about) != 0 || about.st_size < (long)sizeof content + least) {
                  printf("file %d: %ld bytes (%m) after %ld was closed\n", file, (long)about.st_size, least);
                  return fflush(stdout), 1;
                }
                if (rand() % 2) usleep(rand() % 4000);
                for (int page = rand() % (2 * Pages); page < Pages; page++) {
                  ssize_t count = pread(file, &version, sizeof version, page * 4096L);
                  if (count == sizeof version && version >= least) continue;
                  printf("file %d, page %d: %zd bytes (%m), version %ld after %ld was closed\n", file, page, count, version, least);
                  return fflush(stdout), 1;
                }
                close(file);
              }
              return 0;
            }
            int main(int count, char **paths) {
              volatile long *closed = mmap(0, 4096, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
              time_t end = time(0) + Seconds;
              for (long version = 0; time(0) < end; version++) {
                for (int i = 0; i < Pages; i++) content[i * PageLongs] = version;
                int file = open(paths[1], O_WRONLY | O_CREAT, 0644);
                if (pwrite(file, content, sizeof content, 0) != sizeof content
                  || pwrite(file, "", 1, sizeof content + version) != 1 || close(file) != 0) abort();
                *closed = version;
                for (int i = 0; version == 0 && i < Readers; i++) if (fork() == 0) _exit(read_on(paths[2], closed, i));
                usleep(rand() % 3 * 2000);
              }
              *closed = -1;
              int status, failed = 0;
              while (wait(&status) > 0) failed |= status;
              return failed != 0;
            }
            """;
        using MountedDrive first = new(_service[0], turns: 1);
        using MountedDrive second = new(_service[1], "entry_timeout=0", turns: 2);
        first.Run($"cat > p.c <<'END'\n{program}\nEND\ngcc -O1 -DSeconds={TestSize.Of(3, longRun: 6)} -o p p.c; "
            + $"./p $PWD/f {second.Directory}/f");
    }

    [MountedFact]
    public void An_unmount_frees_what_was_held_open()
    {
        string before;
        using (MountedDrive drive = new(_service[0], turns: 1))
        {
            before = drive.Run("df --output=avail . | tail -1");
            drive.Run("head -c 5000000 /dev/urandom > f; exec 3< f; rm f; sleep 0.1");
            Assert.Equal("", drive.Unmount());
        }
        using MountedDrive again = new(_service[0], turns: 1);
        Assert.Equal(before, again.Run("df --output=avail . | tail -1"));
    }

    [MountedFact]
    public void Each_step_on_a_small_file_is_one_operation()
    {
        List<FileOp> log = _service[0].Log;
        // On a slow machine the kernel's caches would expire between the steps.
        using MountedDrive drive = new(_service[0], "attr_timeout=600,entry_timeout=600");
        drive.Run("mkdir d");
        log.Clear();
        drive.Run("echo x > d/f");
        Assert.Equal([FileOp.Create, FileOp.Write], log.Where(o => o is not (FileOp.Lookup or FileOp.GetAttr)));
        log.Clear();
        drive.Run("cat d/f");
        Assert.Equal([FileOp.Open], log.Where(o => o is not (FileOp.Lookup or FileOp.GetAttr)));
        Assert.True(log.Count <= 4, string.Join(", ", log));
        log.Clear();
        drive.Run("ls d");
        Assert.Equal([FileOp.Readdir], log.Where(o => o is not (FileOp.Lookup or FileOp.GetAttr)));
        log.Clear();
        drive.Run("rm d/f");
        Assert.Equal([FileOp.Unlink], log.Where(o => o is not (FileOp.Lookup or FileOp.GetAttr)));
        log.Clear();
        drive.Run("for i in $(seq 50); do > d/$i; done");
        Assert.Equal(50, log.Count(o => o == FileOp.Create));
        Assert.InRange(log.Count(o => o == FileOp.GetAttr), 0, 10);
        log.Clear();
        drive.Run("rm d/*");
        Assert.Equal(50, log.Count(o => o == FileOp.Unlink));
        Assert.InRange(log.Count(o => o == FileOp.GetAttr), 0, 10);
    }

    private void OnADrive(string script, string options = "")
    {
        using MountedDrive drive = new(_service[0], options, turns: 2);
        drive.Run(script);
        Assert.Equal("", drive.Unmount());
    }
}
