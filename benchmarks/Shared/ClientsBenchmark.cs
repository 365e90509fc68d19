using System.Diagnostics;
using BfsCore;
using BfsCore.Crypto;
using BfsCore.Hosting;
using BfsCore.Membership;
using BfsCore.Platform;

namespace BfsBench;

/// <summary>Measures what a client's terms, idle mounts and departed clients cost.</summary>
internal sealed class ClientsBenchmark(BenchmarkSettings settings, Results results)
{
    private const string Terms = "terms", Idle = "idle", History = "history", Full = "full", Limited = "limited";
    private const uint User = 1000;

    /// <summary>Until then a mount renews its lease, as if it were in use.</summary>
    internal static TimeSpan IdleTime { get; } = TimeSpan.FromSeconds(31);

    private readonly PostMarkSize _size = new(settings.Quick ? 0.01 : 0.05);

    public static IReadOnlyList<string> PartNames { get; } = [Terms, Idle, History, Full];

    private int Rounds => settings.Runs ?? (settings.Quick ? 1 : 5);

    public static void Run(BenchmarkSettings settings, Results results)
    {
        var benchmark = new ClientsBenchmark(settings, results);
        if ((BfsMount.WhyNot(Project.BfsProgram) ?? new PostMarkProgram(benchmark._size).WhyNot()
            ?? Needs.That(Environment.IsPrivilegedProcess, "only root sets quotas")) is { } obstacle)
        {
            throw new BenchException(obstacle);
        }
        Action[] parts = [benchmark.CompareTerms, benchmark.AddIdleMounts, benchmark.LengthenHistory,
            new FullCluster(settings, results).Run];
        (string Name, Action Run)[] wanted = [.. PartNames.Zip(parts).Where(part => settings.Includes(part.First))];
        Output.WithProgress("clients", wanted.Length, onDone => Array.ForEach(wanted, part =>
        {
            part.Run();
            results.Keep();
            onDone(part.Name);
        }));
    }

    private static BfsMount Drive(int clients) => new(SystemNames.Bfs, ["--clients", $"{clients}"], change: null);

    private static string Make(string root, string name) =>
        Directory.CreateDirectory(Path.Combine(root, name)).FullName;

    /// <summary>Each client has a mount and a directory of its own on one drive.</summary>
    private void CompareTerms()
    {
        using BfsMount drive = Drive(clients: 2);
        string root = drive.Start();
        (string Name, string Directory)[] places =
        [
            ("unconfined", Make(root, "unconfined")),
            ("quota", Make(drive.AddMount(1), "quota")),
            ("confined", MountNew("confined", "--subdir", "confined")),
            (Limited, Path.Combine(MountNew(Limited, "--uid", $"{User}"), Limited)),
        ];
        drive.Bfs("quota", "set", places[1].Directory, "--space", "1G", "--files", "100000");
        ChildProgram.Run("chmod", "a+x", Path.GetDirectoryName(root)!);
        TakeTurns(places);

        string MountNew(string name, params string[] terms)
        {
            ChildProgram.Run("chmod", "777", Make(root, name));
            drive.Bfs(["client", "add", "--name", name, .. terms]);
            string mountPoint = Make(Path.GetDirectoryName(root)!, name);
            drive.Bfs("mount", "--client", name, "-o", "allow_other", mountPoint);
            return mountPoint;
        }
    }

    /// <summary>A second drive has one idle mount, so that neither worker holds its whole drive.</summary>
    private void AddIdleMounts()
    {
        int count = settings.Quick ? 10 : 100;
        using BfsMount crowded = Drive(1 + count), calm = Drive(clients: 2);
        (string busy, string other) = (Make(crowded.Start(), "work"), Make(calm.Start(), "work"));
        calm.AddMount(1);
        for (int i = 1; i <= count; i++)
        {
            crowded.AddMount(i);
        }
        Thread.Sleep(IdleTime);
        MeasureReplica(results, crowded, $"{count}-idle");
        MeasureReplica(results, calm, "1-idle");
        TakeTurns([($"{count}-idle", busy), ("1-idle", other)]);
        results.Keep();
    }

    internal static void MeasureReplica(Results results, BfsMount drive, string company)
    {
        int pid = ProcessLock.HolderOf(new ClusterDirectory(drive.Home).PidFile(new ReplicaId(1)))!.Value;
        TimeSpan period = TimeSpan.FromSeconds(15);
        double before = Posix.ProcessorMicros(pid);
        Thread.Sleep(period);
        results.Add($"clients-replica-processor-{company}", drive.Name, "%",
            100 * (Posix.ProcessorMicros(pid) - before) / period.TotalMicroseconds);
        using var process = Process.GetProcessById(pid);
        results.Add($"clients-replica-memory-{company}", drive.Name, "MB", process.WorkingSet64 / 1e6);
    }

    /// <summary>The first round is not counted: .NET compiles the code in it.</summary>
    private void TakeTurns((string Name, string Directory)[] places)
    {
        for (int round = 0; round <= Rounds; round++)
        {
            foreach ((string name, string directory) in places)
            {
                double seconds =
                    PostMarkProgram.Time(directory, _size, user: name == Limited ? User : null).Transactions;
                if (round > 0)
                {
                    results.Add($"clients-postmark-{name}", SystemNames.Bfs, "transactions/s",
                        _size.Transactions / seconds);
                }
            }
        }
    }

    /// <summary>Times a command that only reads the members, after clients were added and revoked.</summary>
    private void LengthenHistory()
    {
        using var scratch = new Scratch("history");
        var directory = new ClusterDirectory(scratch.In("home"));
        ClusterConfig members = ClusterFounder.Create(directory, new ClusterPlan { Clients = 1, SpareClients = 1023 });
        using KeySigner administrator = KeyFiles.Open(directory.AdministratorKey);
        foreach (int departed in settings.Quick ? [0, 100] : (int[])[0, 1_000, 10_000])
        {
            while (members.LastNumber < 2 * departed)
            {
                ClientInfo place = members.FreeClientPlaces(nowNanos: 0).First();
                var revocation = new MemberChange { Number = 0, Principal = place.Id.Value };
                Append(revocation with { PublicKey = administrator.PublicKey, Generation = place.NextGeneration });
                Append(revocation);
            }
            for (int round = 0; round < Rounds; round++)
            {
                ProcessStartInfo read =
                    BfsMount.CommandFor(directory.Path, Project.BfsProgram, ["cluster", "fingerprint"]);
                results.Add($"clients-start-after-{departed}", SystemNames.Bfs, "s",
                    TreeWorkloads.Time(() => ChildProgram.Run(read)));
            }
        }

        void Append(MemberChange draft)
        {
            MemberChange change = draft.ProposedTo(members).SignedBy(administrator);
            MemberFiles.Keep(directory, change, sync: false);
            members = members.Then([change]);
        }
    }
}
