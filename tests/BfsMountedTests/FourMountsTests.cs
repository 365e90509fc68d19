using System.Diagnostics;
using System.Globalization;
using System.Text;
using BfsSim.Checkers;

namespace BfsTests.Mounted;

/// <summary>
/// Four mounts work on the same few files at random while one replica after the other is killed and started again.
/// Whatever programs saw must be what a single plain directory could have shown them, one call after the other.
/// </summary>
[Collection("Mounted")]
public sealed class FourMountsTests : ClusterTest
{
    private const int Mounts = 4;
    private const string Fresh = "attr_timeout=0,entry_timeout=0";

    /// <summary>
    /// A line for each call: begin, end, what, name, value, result. What is anything but done or refused as it may be
    /// ends the script. To make a file and to write to it are two calls, between which others find it empty; so what
    /// appends makes none.
    /// </summary>
    private const string Work = """
        export LC_ALL=C; RANDOM=$seed
        refused() { [[ $result == *"$1"* ]] || { echo "$what $name: $result" >&2; exit 1; }; result=no; }
        for i in $(seq $operations); do
          name=f$((RANDOM % 3)); value=$mount.$i,; what=$((RANDOM % 9))
          case $what in [45]) printf $value > .$mount;; esac
          begin=$EPOCHREALTIME
          case $what in
            [0123]) what=read; if result=$(cat $name 2>&1); then result==$result; else refused 'No such file'; fi; value=-;;
            4) what=replace; mv -T .$mount $name; result=yes;;
            5) what=make; if result=$(ln -T .$mount $name 2>&1); then result=yes; else refused 'File exists'; fi;;
            6) what=append; if result=$(dd of=$name conv=nocreat,notrunc oflag=append status=none 2>&1 \
                 < <(printf $value 2> /dev/null)) # dd may have ended before.
               then result=yes; else refused 'No such file'; fi;;
            8) what=empty; if result=$( (set -C; > $name) 2>&1); then result=yes; else refused 'cannot overwrite'; fi
               value=-;;
            7) what=remove; if result=$(rm $name 2>&1); then result=yes; else refused 'No such file'; fi; value=-;;
          esac
          echo "${begin/.} ${EPOCHREALTIME/.} $what $name $value $result"
          rm -f .$mount
        done
        """;

    /// <summary>
    /// The same lines for files (f) and directories (d) that move around in a tree. Each mount moves them to names of
    /// its own: a kernel that finds one file under both names, one after the other, does nothing and says "done".
    /// </summary>
    private const string TreeWork = """
        python3 - $seed $operations <<'END'
        import errno, os, random, sys, time
        seed, operations = map(int, sys.argv[1:])
        random.seed(seed)
        places = ["a", "a/b", "c"]
        def move(name, to, again=5):
            try: os.rename(name, to)
            except OSError as error:
                # Of a directory that another mount has moved: docs/guide/using.md, "Errors".
                if error.errno != errno.ESTALE or name[-2] != "d" or again == 0: raise
                os.path.exists(name), os.path.exists(to)
                move(name, to, again - 1)
        for i in range(operations):
            what, kind = random.choice(["make", "remove", "move", "move", "list"]), random.choice("fd")
            place = random.choice(places)
            name, to = f"{place}/{kind}{random.randint(1, 4)}", f"{random.choice(places)}/{kind}{seed}"
            result, begin = "yes", time.time_ns() // 1000
            try:
                if what == "make": os.mkdir(name) if kind == "d" else os.mknod(name)
                if what == "remove": os.rmdir(name) if kind == "d" else os.unlink(name)
                if what == "move": move(name, to)
                if what == "list": name, result = place, "=" + ",".join(sorted(set(os.listdir(place)) - {"b"}))
            except (FileExistsError, FileNotFoundError):
                result = "no"
            print(begin, time.time_ns() // 1000, what, name, to, result)
        END
        """;

    [Fact]
    [Trait("Category", "Long")]
    public void Mounts_see_one_directory_and_one_tree_while_replicas_die()
    {
        Cluster.Start("--size", "64M");
        string[] mounts = [.. Enumerable.Range(0, Mounts).Select(i => Cluster.Mount($"drive{i}", "-o", Fresh))];
        Cluster.Work(mounts[0], "mkdir -p a/b c");
        Check(mounts, Work, operations: 60, new DirectoryModel());
        Check(mounts, TreeWork, operations: TestSize.Of(300, longRun: 1000), new TreeModel());
    }

    private void Check(string[] mounts, string work, int operations, ISequentialModel model)
    {
        Process[] workers = [.. mounts.Select((m, i) => Cluster.Launch("bash", "-c",
            $"set -euo pipefail; cd '{m}'; mount=m{i} seed={i + 1} operations={operations}\n{work}"))];
        Task<string>[] logs = [.. workers.Select(w => w.StandardOutput.ReadToEndAsync())];
        Task<string>[] errors = [.. workers.Select(w => w.StandardError.ReadToEndAsync())];
        for (int victim = 0; workers.Any(w => !w.HasExited); victim = (victim + 1) % TestedCluster.N)
        {
            KillReplica(victim);
            Bfs("cluster", "start");
            Bfs("status", "--wait", "60");
        }
        Assert.All(errors, e => Assert.True(e.Result.Length == 0, e.Result));
        HistoryEntry[] history = [.. logs.SelectMany((l, i) =>
            l.Result.Split('\n', StringSplitOptions.RemoveEmptyEntries).Select(line => EntryOf(i, line)))];
        Assert.Equal(Mounts * operations, history.Length);
        string? violated = new LinearizabilityChecker(model).FirstViolation(history);
        Assert.True(violated is null, $"no single directory shows this of {violated}:\n{LinesOf(logs, violated)}");
    }

    /// <summary>What the mounts saw of a name, in the order in which it began.</summary>
    private static string LinesOf(Task<string>[] logs, string? name) =>
        string.Join('\n', logs.SelectMany((l, i) => l.Result.Split('\n').Select(line => $"{line} (mount {i})"))
            .Where(l => name == TreeModel.All || l.Contains($" {name} ", StringComparison.Ordinal))
            .Order(StringComparer.Ordinal));

    private static HistoryEntry EntryOf(int mount, string line)
    {
        string[] words = line.Split(' ');
        return new HistoryEntry
        {
            Client = mount,
            Operation = Encoding.Latin1.GetBytes($"{words[2]} {words[3]} {words[4]}"),
            // A call that returned in the microsecond in which another began need not precede it.
            Invoked = 2 * long.Parse(words[0], CultureInfo.InvariantCulture),
            Returned = (2 * long.Parse(words[1], CultureInfo.InvariantCulture)) + 1,
            Result = Encoding.Latin1.GetBytes(words[5]),
        };
    }

    /// <summary>One name: "no" if nothing has it, or "=" and the content.</summary>
    private sealed class DirectoryModel : ISequentialModel
    {
        public string InitialState => "no";

        public string ObjectOf(byte[] operation) => Words(operation)[1];

        public bool ChangedNothing(byte[] operation, byte[] result) =>
            Words(operation)[0] == "read" || Encoding.Latin1.GetString(result) == "no";

        /// <summary>Never called: all calls have results here.</summary>
        public bool IsSeen(string state, byte[] operation, byte[] result) => true;

        public (string State, byte[] Result) Apply(string state, byte[] operation)
        {
            string[] words = Words(operation);
            bool exists = state != InitialState;
            (string next, string result) = words[0] switch
            {
                "read" => (state, state),
                "replace" => ("=" + words[2], "yes"),
                "make" => exists ? (state, "no") : ("=" + words[2], "yes"),
                "empty" => exists ? (state, "no") : ("=", "yes"),
                "append" => exists ? (state + words[2], "yes") : (state, "no"),
                _ => exists ? (InitialState, "yes") : (state, "no"),
            };
            return (next, Encoding.Latin1.GetBytes(result));
        }
    }

    /// <summary>All paths that there are, in their order.</summary>
    private sealed class TreeModel : ISequentialModel
    {
        public const string All = "the tree";

        public string InitialState => "";

        public string ObjectOf(byte[] operation) => All;

        public bool ChangedNothing(byte[] operation, byte[] result) => !result.AsSpan().SequenceEqual("yes"u8);

        public bool IsSeen(string state, byte[] operation, byte[] result) => true;

        public (string State, byte[] Result) Apply(string state, byte[] operation)
        {
            string[] words = Words(operation);
            SortedSet<string> paths =
                new(state.Split(' ', StringSplitOptions.RemoveEmptyEntries), StringComparer.Ordinal);
            if (words[0] == "list")
            {
                string names = string.Join(',', paths.Where(p => p[..^3] == words[1]).Select(Path.GetFileName));
                return (state, Encoding.Latin1.GetBytes("=" + names));
            }
            bool isDone = words[0] == "make" ? paths.Add(words[1]) : paths.Remove(words[1]);
            if (words[0] == "move" && isDone)
            {
                paths.Add(words[2]);
            }
            return (string.Join(' ', paths), Encoding.Latin1.GetBytes(isDone ? "yes" : "no"));
        }
    }

    private static string[] Words(byte[] operation) => Encoding.Latin1.GetString(operation).Split(' ');
}
