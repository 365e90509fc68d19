using System.Globalization;

namespace BfsBench;

/// <summary>What processes have used.</summary>
/// <param name="WrittenBytes">Sent to a disk, or waiting for that in the page cache.</param>
internal readonly record struct Usage(double ProcessorNanos, long WrittenBytes)
{
    public static Usage operator +(Usage a, Usage b) =>
        new(a.ProcessorNanos + b.ProcessorNanos, a.WrittenBytes + b.WrittenBytes);

    public static Usage operator -(Usage a, Usage b) =>
        new(a.ProcessorNanos - b.ProcessorNanos, a.WrittenBytes - b.WrittenBytes);

    /// <summary>Since the process's start.</summary>
    public static Usage Of(int process) => new(1000 * Posix.ProcessorMicros(process),
        ProcessMeter.Field(process, "io", "write_bytes") - ProcessMeter.Field(process, "io", "cancelled_write_bytes"));
}

/// <summary>Measures a system's processes by role, from its construction on.</summary>
internal sealed class ProcessMeter(IEnumerable<int> processes)
{
    public const string Mount = "mount", Replica = "replica";

    private const int MaxSettleSeconds = 20;
    private const long QuietBytes = 1 << 20;

    private readonly (string Role, int Id, Usage Before)[] _processes = [.. Name(processes)];

    /// <summary>The most memory that a replica has, without the page cache of its mapped files.</summary>
    public long ReplicaMemoryBytes => _processes.Where(p => IsReplica(p.Role)).GroupBy(p => p.Role)
        .Max(role => role.Sum(p => 1024 * (Field(p.Id, "status", "RssAnon") + Field(p.Id, "status", "RssShmem"))));

    public static bool IsReplica(string role) => role.StartsWith(Replica, StringComparison.Ordinal);

    /// <summary>Whether a process serves a mount of BFS.</summary>
    public static bool IsMount(int process) => Name([process]).Single().Role == Mount;

    /// <summary>A number from a file of lines like "name: 123 kB" in /proc.</summary>
    public static long Field(int process, string file, string name) => long.Parse(
        File.ReadLines($"/proc/{process}/{file}").First(line => line.StartsWith(name + ':', StringComparison.Ordinal))
            .Split((char[]?)null, StringSplitOptions.RemoveEmptyEntries)[1], CultureInfo.InvariantCulture);

    /// <summary>Waits for a second without writes: servers copy data from their logs after they have replied.</summary>
    public IReadOnlyDictionary<string, Usage> ReadWhenSettled()
    {
        SortedDictionary<string, Usage> last = Read();
        for (int i = 0; i < MaxSettleSeconds; i++)
        {
            Thread.Sleep(TimeSpan.FromSeconds(1));
            long before = last.Values.Sum(usage => usage.WrittenBytes);
            last = Read();
            if (Math.Abs(last.Values.Sum(usage => usage.WrittenBytes) - before) < QuietBytes)
            {
                break;
            }
        }
        return last;
    }

    private SortedDictionary<string, Usage> Read() => new(_processes.GroupBy(p => p.Role).ToDictionary(role => role.Key,
        role => role.Aggregate(default(Usage), (sum, p) => sum + (Usage.Of(p.Id) - p.Before))), StringComparer.Ordinal);

    /// <summary>A replica of BFS includes its monitor and its key holder.</summary>
    private static IEnumerable<(string Role, int Id, Usage Before)> Name(IEnumerable<int> processes)
    {
        int peers = 0;
        foreach (int id in processes.Order())
        {
            string[] words = File.ReadAllText($"/proc/{id}/cmdline").Split('\0');
            string program = Path.GetFileName(words[0]);
            string role = program switch
            {
                "glusterfsd" or "ceph-osd" => $"{Replica}{peers++}",
                _ when Array.IndexOf(words, "--id") is > 0 and var at => Replica + words[at + 1],
                "ceph-fuse" or "passthrough" => Mount,
                "glusterfs" when words.Any(w => w.EndsWith("/drive", StringComparison.Ordinal)) => Mount,
                _ => words.Contains("relay") ? Mount : "others",
            };
            yield return (role, id, Usage.Of(id));
        }
    }
}
