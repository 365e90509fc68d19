using System.Diagnostics;

namespace BfsBench;

/// <summary>
/// A local directory through libfuse's example passthrough_ll, compiled here from the package's documentation: what
/// FUSE itself costs.
/// </summary>
internal sealed class PassThroughDrive : IFileSystemUnderTest
{
    private const string Examples = "/usr/share/doc/libfuse3-dev/examples";
    private const string Source = Examples + "/passthrough_ll.c";

    private Scratch? _scratch;
    private string _mountPoint = "";
    private string _program = "";

    public string Name => SystemNames.PassThrough;

    public string? WhyNot() =>
        !File.Exists(Source) ? $"{Source} is not there (package libfuse3-dev)"
        : ChildProgram.Find("gcc") is null || ChildProgram.Find("pkg-config") is null
        ? "it is compiled, and gcc or pkg-config is missing (packages gcc, pkg-config)"
        : !File.Exists("/dev/fuse") ? "there is no /dev/fuse"
        : !Posix.IsRoot && ChildProgram.Find("fusermount3") is null ? "fusermount3 is missing (package fuse3)"
        : null;

    public string Start()
    {
        _scratch = new Scratch("pass", inMemory: true);
        _program = _scratch.In("passthrough");
        string[] flags = ChildProgram.Run("pkg-config", "fuse3", "--cflags", "--libs")
            .Split((char[]?)null, StringSplitOptions.RemoveEmptyEntries);
        ChildProgram.Run("gcc", ["-O2", "-w", "-I", Examples, "-o", _program, Source, .. flags]);
        _mountPoint = _scratch.Make("drive");
        _scratch.Make("source");
        Mount();
        return _mountPoint;
    }

    public IEnumerable<int> Processes => _scratch!.Processes;

    public Action Remount => () =>
    {
        // Unmounting also ends the program.
        Posix.UnmountLazily(_mountPoint);
        Mount();
    };

    private void Mount()
    {
        // The program itself goes into the background once it has mounted.
        ProcessStartInfo start = ChildProgram.Detached("sh", "-c", "exec \"$@\" >/dev/null 2>&1", "sh", _program, "-o",
            $"source={_scratch!.In("source")},cache=auto,timeout=1", _mountPoint);
        ChildProgram.Run(start);
        Mounts.WaitFor(_mountPoint, "passthrough_ll");
    }

    public void Report(Results results)
    {
    }

    public void Dispose() => _scratch?.Dispose();
}
