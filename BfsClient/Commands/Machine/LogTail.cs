namespace BfsClient.Commands.Machine;

/// <summary>The lines appended to a log since this object was created.</summary>
internal sealed class LogTail(string path)
{
    private const int MaxBytes = 64 * 1024;

    private readonly long _start = File.Exists(path) ? new FileInfo(path).Length : 0;

    public bool Contains(string text) => LastLines(int.MaxValue).Contains(text, StringComparison.Ordinal);

    /// <summary>The last lines, indented, or a note that there are none.</summary>
    public string LastLines(int count)
    {
        try
        {
            using var file = new FileStream(path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite
                | FileShare.Delete);
            // A shorter file has been rotated.
            file.Position = Math.Max(file.Length < _start ? 0 : _start, file.Length - MaxBytes);
            using var reader = new StreamReader(file);
            string[] lines = reader.ReadToEnd().Split('\n', StringSplitOptions.RemoveEmptyEntries);
            return lines.Length == 0
                ? $"  (nothing in {path})"
                : string.Join('\n', lines.TakeLast(count).Select(line => "  " + line));
        }
        catch (IOException e)
        {
            return $"  ({path}: {e.Message})";
        }
    }
}
