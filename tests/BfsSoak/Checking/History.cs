using System.Text;

namespace BfsSoak.Checking;

/// <summary>
/// The file to which all processes append what they do. O_APPEND gives its lines one order, which agrees with real
/// time; the checker relies on that order, not on the timestamps.
/// </summary>
/// <param name="startMillis">The monotonic clock when the run began.</param>
internal sealed class History(string path, long startMillis)
{
    private readonly int _file = Posix.Open(path, Posix.WriteOnly | Posix.Create | Posix.Append);

    public string Path => path;

    public long StartMillis => startMillis;

    public double Seconds => (Environment.TickCount64 - startMillis) / 1000.0;

    public void Add(string actor, Step step, string subject = "-", string detail = "") =>
        Posix.Write(_file, Encoding.UTF8.GetBytes(new Entry(Seconds, actor, step, subject, detail) + "\n"));
}
