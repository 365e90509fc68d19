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

    public string? WhyNot() => Needs.That(File.Exists(Source), $"{Source} is not there (package libfuse3-dev)")
        ?? Needs.Programs("gcc, pkg-config", "gcc", "pkg-config") ?? Needs.Fuse();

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
