namespace BfsBench;

/// <summary>A preloaded library that makes each fsync and fdatasync of a process take a minimum time.</summary>
internal static class SlowFlushes
{
    public const int Millis = 5;

    private const string Source = """
        #define _GNU_SOURCE
        #include <dlfcn.h>
        #include <errno.h>
        #include <gnu/lib-names.h>
        #include <string.h>
        #include <sys/syscall.h>
        #include <time.h>
        #include <unistd.h>

        static int flush(long call, int file) {
          struct timespec end;
          clock_gettime(CLOCK_MONOTONIC, &end);
          end.tv_nsec += MILLIS * 1000000L;
          end.tv_sec += end.tv_nsec / 1000000000L;
          end.tv_nsec %= 1000000000L;
          int result = syscall(call, file);
          while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &end, NULL) == EINTR) {}
          return result;
        }

        int fsync(int file) { return flush(SYS_fsync, file); }
        int fdatasync(int file) { return flush(SYS_fdatasync, file); }

        // .NET looks functions up in a handle of libc, which ignores preloaded libraries. A handle of this library
        // finds the two above first, and all others in libc.
        void *dlopen(const char *name, int flags) {
          void *(*true_dlopen)(const char *, int) = dlsym(RTLD_NEXT, "dlopen");
          return true_dlopen(name && strcmp(name, LIBC_SO) == 0 ? SELF : name, flags);
        }
        """;

    /// <summary>Compiles the library in a scratch directory.</summary>
    /// <returns>Its path, for LD_PRELOAD.</returns>
    public static string Build(Scratch scratch)
    {
        if (ChildProgram.Find("gcc") is null)
        {
            throw new BenchException("slowing the flushes needs gcc, which is missing (package gcc)");
        }
        string source = scratch.In("slow-flushes.c"), library = scratch.In("slow-flushes.so");
        File.WriteAllText(source, Source);
        ChildProgram.Run("gcc", "-O2", "-shared", "-fPIC", $"-DMILLIS={Millis}", $"-DSELF=\"{library}\"", "-o", library,
            source, "-ldl");
        return library;
    }
}
