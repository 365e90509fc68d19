using System.Text;

namespace BfsCore.Model.Configuration;

/// <summary>Paths on a drive, as changes and cluster files have them: "a/b", or "" for the root.</summary>
internal static class Subdirectories
{
    public const int MaxBytes = 255;

    public const string Rule =
        "a directory is named by its path from the drive's root, in at most 255 bytes and without \"..\"";

    /// <summary>Removes what people may or may not type: slashes at the ends, double ones, and single dots.</summary>
    public static string Normalize(string path) =>
        string.Join('/', path.Split('/', StringSplitOptions.RemoveEmptyEntries).Where(name => name != "."));

    public static bool IsValid(string path) => path == Normalize(path) && !path.Split('/').Contains("..")
        && !path.Contains('\0', StringComparison.Ordinal) && Encoding.UTF8.GetByteCount(path) <= MaxBytes;
}
