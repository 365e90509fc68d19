using BfsSoak.Checking;
using BfsSoak.Machines;

namespace BfsSoak.Workload;

/// <summary>A file that a mount has closed, but not synced, just before a snapshot.</summary>
/// <param name="Name">Also its content.</param>
/// <param name="Losses">How often the machine's mounts had lost a delegation by then.</param>
internal sealed record Witness(string Name, Machine Machine, int Losses);

/// <summary>
/// Reads snapshots on the mounts: a sample of the writers' files, which the history's checker judges, and listings of
/// the whole tree, which must never change.
/// </summary>
internal sealed class SnapshotReader(Run run, Clients clients)
{
    /// <summary>Of the writers' newest files, and as many of the others.</summary>
    private const int SampledFiles = 25;

    private readonly List<Known> _known = [];
    private int _witnesses;

    private sealed record Known(string Name, string[] Files, Witness[] Witnesses)
    {
        /// <summary>Null until it is first read.</summary>
        public string[]? Tree { get; set; }
    }

    public string[] Names => [.. _known.Select(k => k.Name)];

    public int Comparisons { get; private set; }

    public static string PathOf(string mountPoint, string snapshot) => Path.Combine(mountPoint, ".snapshots", snapshot);

    /// <summary>Has each mount write a new file and close it. Unlike the shell, dd reports errors of close.</summary>
    public Witness[] CloseFiles()
    {
        _witnesses++;
        return Run.InParallel(clients.Working, mount =>
        {
            var witness = new Witness($"closed-{mount.Name}-{_witnesses}", mount.Client.Machine,
                mount.Client.Machine.LostDelegations);
            mount.Insist("witness", "rm -f ${0%-*}-*; printf %s $0 | dd of=$0 status=none", witness.Name);
            return witness;
        });
    }

    public void Add(string name, Witness[] witnesses)
    {
        string[] files = run.Observer.Files;
        _known.Add(new Known(name, [.. files.Where((_, i) => i % ((files.Length / SampledFiles) + 1) == 0)
            .Union(files.TakeLast(SampledFiles)).Union(run.Observer.RecentlyWritten)
            .Select(path => CopyModel.SubjectOf(name, path))], witnesses));
        Offer();
    }

    public void Remove(string name)
    {
        _known.RemoveAll(k => k.Name == name);
        Offer();
    }

    /// <summary>Reads new snapshots on every mount, and now and then an earlier one on one of them.</summary>
    public void ReadNew(Random random)
    {
        Mount[] mounts = clients.Working;
        if (_known.FindAll(k => k.Tree is not null) is [_, ..] old && random.Next(3) == 0)
        {
            Read(old[random.Next(old.Count)], [mounts[random.Next(mounts.Length)]]);
        }
        _known.FindAll(k => k.Tree is null).ForEach(k => Read(k, mounts));
    }

    public void ReadAll(Mount[] mounts) => _known.ForEach(k => Read(k, mounts));

    /// <summary>Reads each through a mount of its own.</summary>
    public void MountEach(Client client)
    {
        Directory.CreateDirectory(client.MountPoint);
        foreach (Known snapshot in _known)
        {
            client.Machine.Insist("mount", client.MountPoint, "-o", $"snapshot={snapshot.Name}");
            clients.Unlock(client);
            Array.ForEach(snapshot.Files, subject => Worker.Read(run.History, $"{client.Machine.Name}/read", subject,
                Path.Combine(client.MountPoint, CopyModel.Split(subject).Path)));
            Compare(snapshot, client.MountPoint);
            client.Machine.Insist("unmount", client.MountPoint);
        }
    }

    /// <summary>The kernel may remember a name for a second.</summary>
    public void AwaitGone(string[] names) => run.Await("deleted snapshots to vanish", () =>
        clients.Working.SelectMany(mount => names.Select(name => PathOf(mount.Client.MountPoint, name)))
            .FirstOrDefault(path => !Command.Run("test", "-e", path).Failed));

    /// <summary>The mounts' readers go on reading them during later faults.</summary>
    private void Offer() => clients.SnapshotFiles = [.. _known.SelectMany(k => k.Files)];

    private void Read(Known snapshot, Mount[] mounts)
    {
        (Mount Mount, int Ticket)[] readers = [.. mounts.Select(m => (m, snapshot.Files.Max(m.Read)))];
        run.Await($"the readers of snapshot {snapshot.Name}", () =>
            readers.FirstOrDefault(r => !r.Mount.HasRead(r.Ticket)).Mount is { } busy ? $"{busy.Name} reads" : null);
        // A guest may not read all that others have written.
        foreach (Mount mount in mounts.Where(m => !m.Client.IsGuest))
        {
            Compare(snapshot, PathOf(mount.Client.MountPoint, snapshot.Name));
        }
    }

    private void Compare(Known snapshot, string root)
    {
        if (snapshot.Tree is not null)
        {
            Listing.Compare(run, root, snapshot.Tree, "what was first read in that snapshot");
            Comparisons++;
            return;
        }
        snapshot.Tree = Listing.Of(run, root);
        // A mount that has stalled and lost its delegation sends its last changes late.
        foreach (Witness witness in snapshot.Witnesses.Where(w => w.Machine.LostDelegations == w.Losses))
        {
            if (Command.Run("cat", Path.Combine(root, witness.Name)).Output is var found && found != witness.Name)
            {
                throw new SoakFailure($"{witness.Name} was closed before {root} was taken, but reads: {found}");
            }
        }
    }
}
