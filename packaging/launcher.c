// The program "dotnet" of the packages, which starts others with the runtime beside it. NuGet has the runtime for all
// processors, but not this program; its work is done by a function of the runtime's own library.

int hostfxr_main(int count, char **arguments);

int main(int count, char **arguments) { return hostfxr_main(count, arguments); }

// The C library's start-up code asks for __libc_start_main of glibc 2.34 if that is what it is built with, while the
// runtime is content with 2.27. The linker (--wrap) sends that call here, and on to the symbol's first version. The
// two differ only in who runs the program's constructors, and this program has none.
#if defined(__x86_64__)
__asm__(".symver first_start_main, __libc_start_main@GLIBC_2.2.5");
#elif defined(__aarch64__)
__asm__(".symver first_start_main, __libc_start_main@GLIBC_2.17");
#else
#error "name the first version of glibc for this processor"
#endif

int first_start_main(void *entry, int count, char **arguments, void *init, void *fini, void *loader_fini, void *stack);

int __wrap___libc_start_main(void *entry, int count, char **arguments, void *init, void *fini, void *loader_fini,
    void *stack)
{
    return first_start_main(entry, count, arguments, init, fini, loader_fini, stack);
}
