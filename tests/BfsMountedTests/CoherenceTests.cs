namespace BfsTests.Mounted;

/// <summary>Several processes on each of two mounts with default options, through the real kernel's caches.</summary>
[Collection("Mounted")]
public sealed class CoherenceTests : ClusterTest
{
    /// <summary>Descriptors and maps stay open, and nobody calls msync.</summary>
    internal const string Counters = """
        put(A + '/counters', bytes(3 * 4096))
        def count(mount, number):
            fd = os.open(mount + '/counters', os.O_RDWR)
            pages = mmap.mmap(fd, 3 * 4096)
            for i in range(24):
                at = (i + number) % 3 * 4096
                fcntl.lockf(fd, fcntl.LOCK_EX, 1, at)
                if i % 2: pages[at] += 1
                else: os.pwrite(fd, bytes([os.pread(fd, 1, at)[0] + 1]), at)
                fcntl.lockf(fd, fcntl.LOCK_UN, 1, at)
        together(count, [A, B] * 3)
        same([48] * 3, list(get(B + '/counters')[::4096]))
        """;

    [Fact]
    public void No_update_under_a_record_lock_is_lost_through_reads_or_maps() => Check(Counters);

    [Fact]
    public void SQLite_keeps_every_commit_of_six_processes() => Check("""
        def connect(mount): return sqlite3.connect(mount + '/db', isolation_level=None, timeout=200)
        connect(A).executescript('create table log(pad); create table total(n); insert into total values(0)')
        both = 'select (select n from total), (select count(*) from log)'
        def work(mount, number):
            db = connect(mount)
            for i in range(6):
                db.executescript('''begin immediate; insert into log values(zeroblob(3000));
                    update total set n = n + 1; commit''')
                for _ in range(3): same(*db.execute(both).fetchall()[0])
        together(work, [A, B] * 3)
        same([(36, 36)], connect(B).execute(both).fetchall())
        """);

    /// <summary>sendfile asks for no attributes, so it shows the size that the kernel has cached.</summary>
    [Fact]
    public void Locks_and_opens_extend_the_kernel_s_size_of_a_file_in_use() => Check("""
        def sent(fd):
            out, into = os.pipe()
            return os.read(out, os.sendfile(into, fd, 0, 60000))
        put(A + '/grows', b'a')
        fd = os.open(B + '/grows', os.O_RDONLY)
        same(b'a', os.read(fd, 10))
        put(A + '/grows', b'b' * 4097)
        fcntl.flock(fd, fcntl.LOCK_SH)
        same(b'b' * 4097, sent(fd))
        put(A + '/grows', b'c' * 9000)
        same(b'c' * 9000, sent(os.open(B + '/grows', os.O_RDONLY)))
        """);

    [Fact]
    public void An_open_shows_writes_of_both_mounts() => Check("""
        here = os.open(A + '/both', os.O_CREAT | os.O_WRONLY)
        os.write(here, b'......'); os.fsync(here)
        there = os.open(B + '/both', os.O_WRONLY)
        os.write(there, b'BB'); os.close(there)
        os.pwrite(here, b'AA', 4); os.close(here)
        same(b'BB..AA', get(A + '/both'))
        """);

    [Fact]
    public void An_open_follows_names_whose_former_files_live_on() => Check("""
        put(A + '/list', b'')
        for i, mount in enumerate([A, B] * 3):
            put(mount + '/new', get(mount + '/list') + b'%d' % i)
            os.link(mount + '/list', f'{mount}/backup{i}')
            os.rename(mount + '/new', mount + '/list')
        same((b'012345', b'01234'), (get(A + '/list'), get(A + '/backup5')))
        os.mkdir(A + '/d')
        for i, call in enumerate([lambda: get(B + '/d/f'), lambda: get(B + '/d/1'), lambda: os.listdir(B + '/d')]):
            put(B + '/d/f', b'old')
            os.rename(A + '/d', f'{A}/d{i}'); os.mkdir(A + '/d')
            put(A + '/d/f', b'new'); put(f'{A}/d/{i}', b'only here')
            assert call() in (b'new', b'only here', ['f', '2'], ['2', 'f'])
        """);

    [Fact]
    public void No_call_fails_on_a_path_that_is_replaced_again_and_again() => Check("""
        for release in '01': os.mkdir(f'{A}/{release}'); put(f'{A}/{release}/page', b'page')
        os.symlink('0', A + '/current')
        def work(mount, number):
            if mount == A:
                for i in range(60):
                    os.symlink(str(i % 2), A + '/next'); os.rename(A + '/next', A + '/current')
                    put(A + '/next', b'page'); os.rename(A + '/next', A + '/current/page')
                return put(A + '/done', b'')
            page = B + '/current/page'
            while not os.path.exists(B + '/done'):
                same(b'page', get(page))
                os.stat(page); os.utime(page); os.statvfs(page); os.listdir(B + '/current')
                os.lstat(B + '/current')
                os.readlink(B + '/current')
                os.utime(B + '/current', follow_symlinks=False)
        together(work, [A, B, B])
        """);

    [Fact]
    public void Files_with_several_names_are_read_in_the_order_of_the_listing() => Check("""
        for i in range(12):
            put(f'{A}/a{i}', b'x'); os.link(f'{A}/a{i}', f'{A}/b{i}')
        same(b'x' * 24, b''.join(get(f'{B}/{name}') for name in os.listdir(B)))
        """);

    [Fact]
    public void A_file_can_be_linked_while_other_names_of_it_are_removed() => Check("""
        put(A + '/data', b'x')
        def work(mount, number):
            own = f'{mount}/{number}'
            os.mkdir(own)
            for i in range(150):
                assert os.stat(mount + '/data').st_nlink > 0
                os.link(mount + '/data', own + '/link')
                if i % 4 == 0: put(own + '/new', b''); os.rename(own + '/new', own + '/link')
                os.unlink(own + '/link')
        together(work, [A] * 4)
        same(1, os.stat(A + '/data').st_nlink)
        """);

    [Fact]
    public void A_removed_link_hides_no_truncation() => Check("""
        put(B + '/file', b'1234'); os.link(B + '/file', B + '/link')
        os.stat(A + '/file'); os.stat(A + '/link')
        with open(A + '/file', 'ab') as file: file.write(b' and more')
        together(lambda mount, _: os.unlink(mount + '/link'), [A])
        os.truncate(B + '/file', 4)
        fd = os.open(A + '/file', os.O_RDWR)
        fcntl.flock(fd, fcntl.LOCK_EX); os.lseek(fd, 0, os.SEEK_END); os.write(fd, b'X'); os.close(fd)
        same(b'1234X', get(B + '/file'))
        """);

    [Fact]
    public void A_write_can_opt_out_of_appending() => Check("""
        fd = os.open(A + '/log', os.O_CREAT | os.O_WRONLY | os.O_APPEND)
        os.write(fd, b'aaaa')
        try: os.pwritev(fd, [b'N'], 1, 0x20)
        except OSError as e: # RWF_NOAPPEND takes Linux 6.9.
            same(errno.EOPNOTSUPP, e.errno)
            os.pwrite(os.open(A + '/log', os.O_WRONLY), b'N', 1)
        os.write(fd, b'b'); os.close(fd)
        same(b'aNaab', get(B + '/log'))
        """);

    private void Check(string program)
    {
        (string first, string second) = BorrowTwoDrives();
        Assert.Equal("right\n", Cluster.Work("/", Python(first, second, program)));
    }

    /// <summary>A script that runs a program in a new directory, which is A on one mount and B on the other.</summary>
    internal static string Python(string first, string second, string program) => $$"""
        python3 -I - <<'END'
        import errno, fcntl, mmap, multiprocessing, os, sqlite3
        A, B = f'{{first}}/{os.getpid()}', f'{{second}}/{os.getpid()}'
        os.mkdir(A)
        def same(expected, actual): assert expected == actual, (expected, actual)
        def get(path):
            with open(path, 'rb') as file: return file.read()
        def put(path, content):
            with open(path, 'wb') as file: file.write(content)
        def together(work, mounts):
            fork = multiprocessing.get_context('fork')
            workers = [fork.Process(target=work, args=(mount, i), daemon=True) for i, mount in enumerate(mounts)]
            for worker in workers: worker.start()
            for worker in workers: worker.join(); same(0, worker.exitcode)
        {{program}}
        print('right')
        END
        """;
}
