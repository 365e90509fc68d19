using System.Runtime.InteropServices;

namespace BfsCore.Supervisor;

/// <summary>A program is a native executable, or an assembly that .NET runs, such as a user's service.</summary>
internal static class ProgramFile
{
    private const string AssemblyExtension = ".dll";

    /// <returns>The name of the file that starts the program in a directory; null if there is none.</returns>
    public static string? Find(string directory, string program) =>
        Array.Find([program + AssemblyExtension, program], name => File.Exists(Path.Combine(directory, name)));

    public static bool IsAssembly(string path) => path.EndsWith(AssemblyExtension, StringComparison.Ordinal);

    /// <summary>The command line that runs a program's file.</summary>
    public static string[] Command(string path) => IsAssembly(path) ? [Host(), path] : [path];

    /// <summary>The dotnet of this process's runtime, which is in shared/NAME/VERSION, or of the PATH.</summary>
    private static string Host()
    {
        string beside = Path.GetFullPath(Path.Combine(RuntimeEnvironment.GetRuntimeDirectory(), "../../..", "dotnet"));
        return File.Exists(beside) ? beside : "dotnet";
    }
}
