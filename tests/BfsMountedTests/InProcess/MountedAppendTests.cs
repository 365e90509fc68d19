namespace BfsTests.Mounted.InProcess;

/// <summary>O_APPEND on the real kernel; scripts/kernel-trial.sh runs these on one before Linux 6.6.</summary>
[Trait("Category", "Mounted")]
[Collection("Mounted")]
public sealed class MountedAppendTests : IDisposable
{
    private readonly TestDrive _service = new() { FollowsWallClock = true };

    public void Dispose() => _service.Dispose();

    [MountedFact]
    public void Appended_files_can_be_mapped_and_show_what_is_appended()
    {
        using MountedDrive drive = new(_service[0]);
        Assert.Equal("Xbcd Xbcd Xbcde\n", drive.Run("""
            python3 -I - <<'END'
            import mmap, os
            both = os.open('f', os.O_CREAT | os.O_RDWR | os.O_APPEND)
            os.write(both, b'abc')
            pages = mmap.mmap(both, 3)
            pages[0] = ord('X')
            pages.close()
            reader, writer = os.open('f', os.O_RDONLY), os.open('f', os.O_WRONLY | os.O_APPEND)
            os.pread(reader, 9, 0)
            os.write(writer, b'd')
            mapped = mmap.mmap(reader, 4, prot=mmap.PROT_READ)[:]
            read = os.pread(reader, 9, 0)
            os.write(both, b'e')
            print(mapped.decode(), read.decode(), os.pread(reader, 9, 0).decode())
            END
            """));
    }

    [MountedFact]
    public void Lines_that_two_mounts_append_at_once_stay_whole()
    {
        using MountedDrive first = new(_service[0], turns: 1), second = new(_service[1], turns: 2);
        Assert.Equal("right\n", first.Run($$"""
            python3 -I - <<'END'
            import os
            def line(who, i): return b'%d %d ' % (who, i) + b'x' * (i * 397 % 5000) + b'\n'
            def append(who, path):
                log = os.open(path, os.O_RDWR | os.O_APPEND)
                for i in range(300): os.write(log, line(who, i))
                os.close(log)
            open('log', 'w').close()
            if os.fork() == 0:
                append(1, '{{second.Directory}}/log')
                os._exit(0)
            append(0, 'log')
            os.wait()
            lines = sorted(line(who, i) for who in (0, 1) for i in range(300))
            print('right' if sorted(open('log', 'rb')) == lines else 'torn')
            END
            """));
    }
}
