using System.Numerics;

namespace BfsTests.Mounted.Differential;

/// <summary>
/// Users with and without capabilities make the same random calls on a mount and on ext4. Each call has the same
/// result, another mount then sees the same tree, and nothing outside the mount has changed.
/// </summary>
[Collection("Mounted")]
[Trait("Category", "Mounted")]
public sealed class DifferentialTests(KindsOfMount mounts) : IClassFixture<KindsOfMount>
{
    /// <summary>Only ends a run in which some operation can never succeed.</summary>
    private const int MaxRounds = 1000;

    private const string Describe = """
        find . -printf '%p %y %m %U:%G %n %l\n' | sort
        find . -type f -exec cksum {} + | sort
        find . | sort | xargs getfattr -h -d -e hex -m '^user|^system.posix'
        """;

    /// <summary>The plain mount, each other kind, and each pair of these.</summary>
    public static TheoryData<string> Kinds => [.. Enumerable.Range(0, 2 * (int)MountKind.Coded)
        .Where(kind => BitOperations.PopCount((uint)kind) <= 2).Select(kind => $"{(MountKind)kind}")];

    [LoopDisksTheory]
    [MemberData(nameof(Kinds))]
    [Trait("Category", "Slow")]
    public void Every_kind_of_mount_behaves_like_ext4(string kind)
    {
        for (int seed = 0; seed < TestSize.Of(1, longRun: 4); seed++)
        {
            MountKind parsed = Enum.Parse<MountKind>(kind);
            Compare(parsed, (100 * seed) + (int)parsed, minRounds: TestSize.Of(3, longRun: 40));
        }
    }

    [LoopDisksFact]
    [Trait("Category", "Long")]
    public void Each_user_is_allowed_exactly_what_ext4_allows()
    {
        int seeds = TestSize.Of(4, longRun: 16);
        string[] results = [.. Enumerable.Range(1000, seeds).SelectMany(seed => Compare(MountKind.Plain, seed, 40))];
        Assert.All(["done", "Permission denied", "Operation not permitted"],
            kind => Assert.InRange(results.Count(result => result == kind), 25 * seeds, results.Length));
    }

    /// <returns>For each call "done", or its error.</returns>
    private List<string> Compare(MountKind kind, int seed, int minRounds)
    {
        (ClusterFixture cluster, string expected, string actual, string drive, string path) = mounts.Mount(kind);
        string outside = $"find . -path .{path} -prune -o -printf '%p %C@\\n'";
        string before = cluster.Work(drive, outside);

        List<string> results = MakeCalls(expected, actual, kind.HasFlag(MountKind.Limited), seed, minRounds);

        Assert.Equal(cluster.Work(expected, Describe), cluster.Work(drive + path, Describe));
        Assert.Equal(before, cluster.Work(drive, outside));
        if (kind.HasFlag(MountKind.Subdir) && (kind & (MountKind.Encrypted | MountKind.Limited)) == 0)
        {
            ExchangeTop(cluster, drive + path, actual);
        }
        return results;
    }

    /// <summary>The mount must follow its path when another mount puts a new directory there.</summary>
    private static void ExchangeTop(ClusterFixture cluster, string top, string mount)
    {
        cluster.Work("/", $"mv {top} {top}.old; mkdir {top}; touch {top}/exchanged");
        cluster.Work("/", $"timeout 60 sh -c 'until [ -e {mount}/exchanged ]; do sleep 0.1; done'");
        cluster.Work("/", $"rm -r {top}; mv {top}.old {top}");
    }

    /// <summary>
    /// A round has each operation once, in the top directory or anywhere. Rounds go on until each has succeeded in the
    /// top directory, the only one that a mount may know by another number than the replicas do.
    /// </summary>
    private static List<string> MakeCalls(string expected, string actual, bool isLimited, int seed, int minRounds)
    {
        ThreadIdentity first = new(User: 1, Capabilities: 0);
        Assert.Equal((true, first.Do(() => RandomCall.Populate(expected)).Text),
            first.Do(() => RandomCall.Populate(actual)));
        Random random = new(seed);
        List<string> results = [];
        HashSet<string> untried = [.. RandomCall.Operations.Select(operation => operation.Name)];
        for (int round = 0; round < minRounds || untried.Count > 0; round++)
        {
            Assert.True(round < MaxRounds, $"seed {seed}: never done in the top: {string.Join(", ", untried)}");
            foreach ((string name, Func<RandomCall, string, string> run) in Shuffled(random))
            {
                // Extra rounds are for the untried operations, and a few others to make what those need.
                bool isExtra = round >= minRounds;
                if (isExtra && !untried.Contains(name) && random.Next(20) > 0)
                {
                    continue;
                }
                bool isInTop = isExtra || random.Next(2) == 0;
                ThreadIdentity who =
                    isExtra && !isLimited ? ThreadIdentity.Root : ThreadIdentity.Choose(random, isLimited);
                RandomCall call = new(random, expected, isInTop, firstId: isLimited ? 1 : 0);
                (bool isDone, string text) = who.Do(() => run(call, expected));
                (bool IsDone, string Text) result = who.Do(() => run(call, actual));
                Assert.True(result == (isDone, text),
                    $"seed {seed}, call {results.Count}: {name} by {who} ({call}): {result.Text}; on ext4: {text}");
                results.Add(isDone ? "done" : text);
                if (isDone && isInTop)
                {
                    untried.Remove(name);
                }
            }
            // Else most calls would fail once a call has closed the top.
            ThreadIdentity owner = new(FileCalls.OwnerOf(expected), Capabilities: 0);
            Assert.All([expected, actual],
                top => Assert.True(owner.Do(() => FileCalls.Done(Libc.ChangeMode(top, 0x1ff))).IsDone));
        }
        return results;
    }

    private static (string Name, Func<RandomCall, string, string> Run)[] Shuffled(Random random)
    {
        (string, Func<RandomCall, string, string>)[] operations = [.. RandomCall.Operations];
        random.Shuffle(operations);
        return operations;
    }
}
