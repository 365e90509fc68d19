namespace BfsTests.Mounted;

/// <summary>Calls that only some programs make, by the programs that do.</summary>
[Collection("Mounted")]
public sealed class LinuxProgramsTests : ClusterTest
{
    private const string Options = "allow_other";

    [Fact]
    public void Sparse_files_are_copied_and_packed_without_reading_their_holes()
    {
        // A terabyte, of which 64 KB are data: to read it would take hours.
        string output = Work("""
            truncate -s 1T sparse
            head -c 65536 /dev/urandom | dd of=sparse bs=64k seek=8000000 conv=notrunc status=none
            cp --sparse=auto sparse copy
            tar -S -cf packed.tar sparse; mkdir unpacked; tar -xf packed.tar -C unpacked
            for file in copy unpacked/sparse; do
                stat -c %s $file
                cmp <(dd if=$file bs=64k skip=8000000 count=1 status=none) \
                    <(dd if=sparse bs=64k skip=8000000 count=1 status=none)
                [ $(stat -c %b $file) -lt 1000 ]
            done
            """);
        Assert.Equal("1099511627776\n1099511627776", output);
    }

    [Fact]
    public void Data_that_was_just_written_is_no_hole()
    {
        string output = Work("""
            python3 - <<'END'
            import os
            file = os.open("new", os.O_RDWR | os.O_CREAT)
            os.ftruncate(file, 10 << 20)
            for at in range(1 << 20, 9 << 20, 4 << 20):
                os.pwrite(file, b"x" * 5000, at)
                print(os.lseek(file, at - 4096, os.SEEK_DATA) - at, os.lseek(file, at, os.SEEK_HOLE) - at)
            END
            """);
        Assert.Equal("0 8192\n0 8192", output);
    }

    [Fact]
    public void The_time_at_which_a_file_was_made_stays()
    {
        Assert.SkipUnless(Environment.OSVersion.Version >= new Version(6, 6), "FUSE has birth times from Linux 6.6 on");
        // The replicas' time, which they agree on, may be a little behind.
        string output = Work("""
            before=$(($(date +%s) - 1)); echo 1 > born; touch -d 2001-01-01 born
            birth=$(stat -c %W born); [ $birth -ge $before ] && [ $birth -le $(date +%s) ] && stat -c %s born
            """);
        Assert.Equal("2", output);
    }

    /// <summary>As NFS servers do, for which a file is a handle, long after the kernel has forgotten it.</summary>
    [Fact]
    public void A_file_is_opened_by_its_handle()
    {
        SkipUnlessRoot("may open files by their handles");
        string drive = BorrowDrive(Options);
        string output = Cluster.Work(drive, """
            mkdir -p by/handle; echo content > by/handle/file
            cat > handles.py <<'END'
            import ctypes, os, sys
            libc = ctypes.CDLL(None, use_errno=True)
            class Handle(ctypes.Structure):
                _fields_ = [("bytes", ctypes.c_uint), ("type", ctypes.c_int), ("data", ctypes.c_ubyte * 128)]
            if sys.argv[1] == "name":
                handle, mount = Handle(bytes=128), ctypes.c_int()
                path = sys.argv[2].encode()
                assert libc.name_to_handle_at(-100, path, ctypes.byref(handle), ctypes.byref(mount), 0) == 0
                print(bytes(handle).hex())
            else:
                handle = Handle.from_buffer_copy(bytes.fromhex(sys.argv[2]))
                file = libc.open_by_handle_at(os.open(".", os.O_RDONLY), ctypes.byref(handle), os.O_RDONLY)
                print(os.read(file, 100).decode() if file >= 0 else os.strerror(ctypes.get_errno()))
            END
            python3 handles.py name by/handle/file > handle
            """);
        Assert.Equal("", output);
        Bfs("unmount", drive);
        Bfs("mount", drive, "-o", Options);
        Assert.Equal("content", Cluster.Work(drive, "python3 handles.py open $(cat handle)").Trim());
    }

    [Fact]
    public void An_unnamed_file_gets_its_name_when_it_is_whole()
    {
        string output = Work("""
            mkdir unnamed; cd unnamed
            python3 - <<'END'
            import os
            for name in ("kept", None):
                file = os.open(".", os.O_TMPFILE | os.O_RDWR, 0o640)
                os.write(file, b"content")
                print(os.listdir("."), os.pread(file, 7, 0).decode(), os.fstat(file).st_nlink)
                if name:
                    os.link(f"/proc/self/fd/{file}", name, src_dir_fd=0, follow_symlinks=True)
                    print(os.fstat(file).st_nlink)
                os.close(file)
            END
            ls; cat kept; stat -c ' %a %h' kept
            """);
        Assert.Equal("[] content 0\n1\n['kept'] content 0\nkept\ncontent 640 1", output);
    }

    [Fact]
    public void Copies_are_made_by_the_replicas()
    {
        string output = Work("""
            head -c 10000001 /dev/urandom > large
            cp large copy; cmp large copy; echo more >> copy; tail -c 5 copy
            python3 - <<'END'
            import os
            source, target = os.open("large", os.O_RDONLY), os.open("part", os.O_RDWR | os.O_CREAT)
            os.pwrite(target, b"x" * 100, 0)
            print(os.copy_file_range(source, target, 1 << 20, 12345, 50) == 1 << 20)
            whole = open("large", "rb").read()[12345:12345 + (1 << 20)]
            print(os.pread(target, 2 << 20, 0) == b"x" * 50 + whole)
            END
            """);
        Assert.Equal("more\nTrue\nTrue", output);
    }

    [Fact]
    public void Access_control_lists_are_set_shown_inherited_copied_and_packed()
    {
        string output = Work("""
            as() { setpriv --reuid $1 --regid $1 --clear-groups "${@:2}" 2>&1 || true; }
            mkdir -m 755 lists; cd lists
            echo secret > file; chmod 600 file; setfacl -m u:4321:r file
            as 4321 cat file; as 4322 cat file
            chmod g= file; as 4321 cat file; chmod g=r file
            cp -a file copy; tar --acls -cf packed.tar file; mkdir unpacked; tar --acls -xf packed.tar -C unpacked
            for f in file copy unpacked/file; do getfacl -cn $f | tr '\n' ' '; echo; done
            mkdir shared; setfacl -d -m u:4321:rwx shared; umask 077; touch shared/new; mkdir shared/below
            getfacl -cn shared/new | tr '\n' ' '; echo; getfacl -cnd shared/below | grep 4321
            touch private; stat -c %a shared/new private
            """);
        const string list = "user::rw- user:4321:r-- group::--- mask::r-- other::---  \n";
        Assert.Equal("secret\ncat: file: Permission denied\ncat: file: Permission denied\n" + list + list + list
            + "user::rw- user:4321:rwx\t#effective:rw- group::r-x\t#effective:r-- mask::rw- other::r--  \n"
            + "user:4321:rwx\n664\n600", output);
    }

    [Fact]
    public void A_change_by_a_user_clears_setuid_and_setgid()
    {
        string output = Work("""
            mkdir -m 755 bits; cd bits
            for change in 'tee' 'truncate -s 2' 'fallocate -l 9' 'fallocate -n -l 9' 'fallocate -p -l 9'; do
                for user in 4321 0; do
                    for mode in 6666 6676; do
                        echo content > file; chmod $mode file
                        setpriv --reuid $user --regid $user --clear-groups $change file <<< x > /dev/null
                        stat -c %a file
                    done
                done
            done | xargs
            """);
        Assert.Equal(string.Join(' ', Enumerable.Repeat("666 676 6666 6676", 5)), output);
    }

    [Fact]
    public void Capabilities_are_copied_and_packed_and_lost_by_writing()
    {
        string output = Work("""
            mkdir -p capable/unpacked; cd capable
            head -c 1024000 /dev/urandom > given; chmod 777 given; setcap cap_net_raw=ep given
            for name in copied appended overwritten; do cp -a --reflink=never given $name; done
            rsync -aX given synced
            tar --xattrs -c given | tar --xattrs --xattrs-include='*' -x -C unpacked
            setpriv --reuid 4321 --regid 4321 --clear-groups sh -ec 'echo x >> appended; echo x 1<> overwritten'
            getcap -r . | grep cap_net_raw | cut -d' ' -f1 | sort | xargs
            """);
        Assert.Equal("./copied ./given ./synced ./unpacked/given", output);
    }

    [Fact]
    public void Devices_have_lists_and_attributes_too()
    {
        SkipUnlessRoot("may make devices");
        string output = Work("""
            mkdir devices; cd devices; setfacl -d -m u:4321:rw .
            mknod null c 1 3; mkfifo pipe
            for f in null pipe; do
                getfacl -cn $f | grep 4321
                setfattr -n trusted.a -v $f $f; getfattr --only-values -n trusted.a $f; echo
                stat -c '%F %t:%T' $f
            done
            """);
        Assert.Equal("user:4321:rw-\nnull\ncharacter special file 1:3\nuser:4321:rw-\npipe\nfifo 0:0", output);
    }

    [Fact]
    public void Protected_files_stay_as_they_are()
    {
        string output = Work("""
            mkdir protected; cd protected
            echo one > fixed; echo one > log
            chattr +i fixed; chattr +a log
            lsattr . | sort -k 2 | tr -d '-'
            for attempt in 'echo two > fixed' 'echo two >> fixed' 'rm -f fixed' 'mv fixed moved' 'chmod 777 fixed' \
                'echo two > log' 'rm -f log'; do
                if bash -c "$attempt" 2> error; then echo "$attempt"; else grep -c 'not permitted' error; fi
            done
            echo two >> log; cat fixed log
            chattr -i fixed; chattr -a log; rm fixed log error; ls
            """);
        Assert.Equal("i ./fixed\na ./log\n1\n1\n1\n1\n1\n1\n1\none\none\ntwo", output);
    }

    [Fact]
    public void A_change_in_a_memory_map_is_copied()
    {
        string output = Work("""
            python3 - <<'END'
            import mmap, os, subprocess
            file = os.open("mapped", os.O_RDWR | os.O_CREAT)
            os.ftruncate(file, 1 << 20)
            memory = mmap.mmap(file, 1 << 20)
            os.close(file)
            memory[500000:500007] = b"changed"
            subprocess.run(["cp", "--sparse=auto", "mapped", "copied"], check=True)
            print(open("copied", "rb").read()[500000:500007].decode())
            END
            """);
        Assert.Equal("changed", output);
    }

    private string Work(string script)
    {
        string drive = BorrowDrive(Options);
        return Cluster.Work(drive, script).Trim();
    }
}
