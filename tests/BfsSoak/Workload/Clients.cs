using System.Globalization;
using System.Text.RegularExpressions;
using BfsSoak.Checking;
using BfsSoak.Machines;

namespace BfsSoak.Workload;

/// <summary>The clients and their mounts: two founding clients throughout, and guests that come and go.</summary>
internal sealed partial class Clients(Run run, Cluster cluster)
{
    /// <summary>A founding client that mounts only at the end.</summary>
    public const int FreshClient = FirstClient + 2;

    private const int FirstClient = 1024;
    private const int MaxGuests = 2;

    /// <summary>Each writer of an evicted mount tries several times in this time.</summary>
    private const int FencedMillis = 2000;

    private readonly DriveEncryption _encryption = new(run);
    private readonly Lock _lock = new();
    private readonly List<Mount> _mounts = [];
    private readonly List<Client> _unmounted = [];
    private readonly List<Client> _revoked = [];
    private int _lives;
    private int _guests;
    private int _spares;

    /// <summary>Including the last one that was revoked, which keeps trying.</summary>
    public Mount[] All
    {
        get
        {
            lock (_lock)
            {
                return [.. _mounts];
            }
        }
    }

    public Mount[] Working => [.. All.Where(m => !m.IsDoomed)];

    /// <summary>The working mounts that may act as root. An episode kills at most one of the two.</summary>
    public Mount[] Founders => [.. Working.Where(m => !m.Client.IsGuest)];

    /// <summary>Files of snapshots, which the readers are to read too.</summary>
    public string[] SnapshotFiles { get; set; } = [];

    public bool HasPlace => _guests < cluster.SpareClients
        && (!run.Options.IsEncrypted || _guests < DriveEncryption.MaxGuests);

    /// <summary>How many guests were revoked. On an encrypted drive each starts a new key.</summary>
    public int Revocations => _revoked.Count;

    /// <summary>The invitation that was used last.</summary>
    public string? LastInvitation { get; private set; }

    /// <summary>The name that a client gets by default.</summary>
    public static string NameOf(int id) => $"client-{id}";

    /// <summary>The client that a command has added or invited.</summary>
    public static int IdIn(string said) =>
        int.Parse(NewClient().Match(said).Groups[1].Value, CultureInfo.InvariantCulture);

    public void Start()
    {
        HandOver(FreshClient, cluster.Absent);
        Mount[] mounts = MountFounders("a", "b");
        Command.Must("chmod", "777", mounts[0].Client.MountPoint);
        Command.Must("sync", mounts[0].Client.MountPoint);
        Array.ForEach(mounts, Employ);
        AddGuest();
    }

    /// <summary>Mounts the cluster's first clients on machines with these names. Nothing works there yet.</summary>
    public Mount[] MountFounders(params string[] names) =>
        Run.InParallel(names.Select((name, i) => Enroll(name, FirstClient + i, guest: false)).ToArray(), Attach);

    /// <summary>Mounts again where a relay was killed. Nothing works there yet.</summary>
    public Mount MountAgain(Mount killed) => Attach(killed.Client);

    /// <summary>Mounts with a key that was never used.</summary>
    public Mount MountFresh() => Attach(new Client(cluster.Absent, FreshClient, IsGuest: false));

    /// <summary>Gives a new machine a founding client's key, for commands.</summary>
    public Client EnrollSpare(string name) => Enroll(name, FreshClient + ++_spares, guest: false);

    /// <summary>Gives a client's new mount the keys, if the drive is encrypted.</summary>
    public void Unlock(Client client) => _encryption.Open(client);

    public Mount Founder(int variant) => Founders[variant % Founders.Length];

    /// <returns>What was done; null if the cluster has no place left.</returns>
    public string? AddGuest() => AddGuest(terms => cluster.Administration.Decide("client add", terms));

    /// <param name="add">Runs "bfs client add" with these options until it is in force, and returns its output.</param>
    public string? AddGuest(Func<string[], string> add) => Admit(terms =>
    {
        int id = IdIn(add(terms));
        return Enroll($"g{id}", id, guest: true);
    });

    /// <summary>The same by invitation: the guest's machine gets no file.</summary>
    /// <param name="withRival">A second machine uses the invitation too.</param>
    public string? InviteGuest(bool withRival) => Admit(terms =>
    {
        string said = cluster.Administration.Decide("client invite", terms);
        int id = IdIn(said);
        Machine machine = cluster.AddMachine($"g{id}", withDisk: false);
        LastInvitation = Administration.InvitationIn(said);
        if (withRival)
        {
            machine = Race([machine, cluster.AddMachine($"r{id}", withDisk: false)], LastInvitation);
        }
        else
        {
            machine.Insist("join", LastInvitation);
        }
        return new Client(machine, id, IsGuest: true) { WasInvited = true };
    });

    /// <returns>What was done; null if there is no guest and no place for one.</returns>
    public string? RevokeGuest()
    {
        if (!Working.Any(m => m.Client.IsGuest) && AddGuest() is null)
        {
            return null;
        }
        DropRevoked();
        Mount mount = Working.First(m => m.Client.IsGuest);
        mount.Doom();
        string name = mount.Client.WasInvited ? NameOf(mount.Client.Id) : $"{mount.Client.Id}";
        // A command that timed out may have taken effect.
        run.Retry($"bfs client revoke {name}", () =>
            cluster.Administration.Try("client revoke", name) is { Failed: true } failed
                && NotRevoked([mount.Client]).Length > 0 ? failed.Output : null);
        run.History.Add("soak", Step.Revoked, mount.Name);
        _revoked.Add(mount.Client);
        return $"revoked client {mount.Client.Id} of mount {mount.Name}";
    }

    /// <summary>Revokes a client that has unmounted. A command that timed out may have taken effect.</summary>
    public void Revoke(Client client) => run.Retry($"bfs client revoke {client.Id}", () =>
        cluster.Administration.Try("client revoke", $"{client.Id}") is { Failed: true } failed
            && !failed.Output.Contains("has been revoked", StringComparison.Ordinal) ? failed.Output : null);

    /// <summary>Evicts a guest while it works, and checks the fence. <see cref="Remount"/> brings it back.</summary>
    /// <returns>What was done; null if there is no guest and no place for one.</returns>
    public string? EvictGuest()
    {
        if (!Working.Any(m => m.Client.IsGuest) && AddGuest() is null)
        {
            return null;
        }
        Mount mount = Working.First(m => m.Client.IsGuest);
        mount.Doom();
        cluster.Administration.Decide("client evict", $"{mount.Client.Id}");
        // The checker now treats its writes and reads as those of a revoked client.
        run.History.Add("soak", Step.Revoked, mount.Name);
        run.Await($"mount {mount.Name} to log its eviction", () =>
        {
            if (!Command.Run("sync", mount.Client.MountPoint).Failed)
            {
                throw new SoakFailure($"mount {mount.Name} was evicted, but can sync the drive");
            }
            return mount.HasLoggedEviction ? null : "it has not";
        });
        run.Sleep(FencedMillis);
        Drop(mount);
        _unmounted.Add(mount.Client);
        return $"evicted client {mount.Client.Id} of mount {mount.Name}";
    }

    public void KillRelay(Mount mount)
    {
        Drop(mount);
        _unmounted.Add(mount.Client);
        run.Holders.NoteKill(cluster.Sessions(), mount.Client.Id);
    }

    /// <summary>Mounts again where a relay was killed or evicted.</summary>
    public void Remount()
    {
        _unmounted.ForEach(client => Employ(Attach(client)));
        _unmounted.Clear();
    }

    public void DropRevoked()
    {
        foreach (Mount mount in All.Where(m => m.IsDoomed))
        {
            Drop(mount);
            Command.Detach(mount.Client.MountPoint);
        }
    }

    public void Tell(string command) => Array.ForEach(All, m => m.Tell(command));

    /// <summary>While syncs are deferred, no writer and no random program begins one.</summary>
    public void DeferSyncs(bool deferred)
    {
        string command = deferred ? Worker.DeferSyncs : Worker.ResumeSyncs;
        Tell(command);
        Array.ForEach([.. All.SelectMany(m => m.Programs)], program => program.Tell(command));
    }

    /// <summary>Waits until every writer of every working mount has written and synced something.</summary>
    public void AwaitProgress(string when)
    {
        double from = run.History.Seconds;
        run.Await($"progress {when}", () =>
            Working.SelectMany(m => m.Writers).Where(w => !run.Observer.HasSyncedSince(w, from)).ToArray()
                is [_, ..] waiting ? $"no fsync of {string.Join(", ", waiting)} has succeeded" : null);
    }

    /// <summary>Has each idle reader read another mount's file, mostly one that is being written.</summary>
    public void AssignReads(Random random)
    {
        foreach (Mount mount in All.Where(m => !m.IsReading))
        {
            string[] files = [.. (random.Next(8) switch
            {
                0 when SnapshotFiles is [_, ..] frozen => frozen,
                1 or 2 => run.Observer.Files,
                _ => run.Observer.RecentlyWritten,
            }).Where(path => Path.GetDirectoryName(path) != mount.Name)];
            if (files.Length > 0)
            {
                mount.Read(files[random.Next(files.Length)]);
            }
        }
    }

    /// <summary>The replicas list them as revoked, and the last one cannot read through a new mount.</summary>
    public void CheckRevoked()
    {
        if (_revoked is not [.., Client last])
        {
            return;
        }
        if (NotRevoked(_revoked) is [Client back, ..])
        {
            throw new SoakFailure($"client {back.Id} was revoked, but \"bfs client list\" does not say so");
        }
        if (!last.Machine.Bfs("mount", last.MountArguments).Failed && !Command.Run("ls", last.MountPoint).Failed)
        {
            throw new SoakFailure($"client {last.Id} was revoked, but can mount and list the drive");
        }
    }

    /// <summary>Two machines use one invitation at the same moment. Exactly one must get in.</summary>
    /// <returns>That one.</returns>
    private Machine Race(Machine[] rivals, string invitation)
    {
        bool[] joined = Run.InParallel(rivals, machine =>
        {
            Outcome? outcome = null;
            run.Retry($"bfs join on {machine.Name}", () => (outcome = machine.Bfs("join", invitation)).Failed
                && !outcome.Output.Contains("used already", StringComparison.Ordinal) ? outcome.Output : null);
            return !outcome!.Failed;
        });
        return joined switch
        {
            [true, false] => rivals[0],
            [false, true] => rivals[1],
            _ => throw new SoakFailure($"{joined.Count(j => j)} of two machines joined with one invitation"),
        };
    }

    private string? Admit(Func<string[], Client> enroll)
    {
        if (!HasPlace)
        {
            return null;
        }
        string revoked = Working.Count(m => m.Client.IsGuest) >= MaxGuests ? $"; {RevokeGuest()}" : "";
        Client guest = enroll(["--uid", $"{Client.GuestUser}", "--uid", $"{Client.Nobody}", "--root-squash"]);
        _guests++;
        Mount mount = Attach(guest);
        if (run.Options.IsEncrypted)
        {
            // A guest may not act as root, so its unlock has given it no grant, and opens no later key.
            run.Retry($"bfs encryption grant {guest.Id}", () => DriveEncryption.TryGrant(Founder(0).Client, guest.Id));
        }
        Employ(mount);
        return $"added client {guest.Id} as mount {mount.Name}{revoked}";
    }

    private Client[] NotRevoked(List<Client> clients)
    {
        string[] lines = cluster.Admin.Insist("client list").Split('\n');
        return [.. clients.Where(c => !lines.Any(l => l.Contains($" {c.Id} ") && l.Contains("revoked")))];
    }

    private Client Enroll(string name, int id, bool guest)
    {
        Machine machine = cluster.AddMachine(name, withDisk: false);
        cluster.Admin.Give(machine, "cluster.json", "members");
        HandOver(id, machine);
        return new Client(machine, id, guest);
    }

    /// <summary>While its machine is silent, the administrator's commands could use a copy and shut it out.</summary>
    private void HandOver(int id, Machine machine)
    {
        cluster.Admin.Give(machine, $"keys/client-{id}.key");
        File.Delete(cluster.Admin.PathOf($"keys/client-{id}.key"));
    }

    private Mount Attach(Client client)
    {
        // mkdir fails on the mount point of a dead relay, which "bfs mount" has to clear.
        _ = Command.Run("mkdir", client.MountPoint);
        Mount mount = new(run, client, $"{client.Machine.Name}.{Interlocked.Increment(ref _lives)}");
        Unlock(client);
        return mount;
    }

    private void Employ(Mount mount)
    {
        mount.Tell(Worker.Start);
        mount.StartPrograms();
        lock (_lock)
        {
            _mounts.Add(mount);
        }
    }

    private void Drop(Mount mount)
    {
        lock (_lock)
        {
            _mounts.Remove(mount);
        }
        mount.Kill();
    }

    /// <summary>As in "added client 1032", or in the name of its pending key.</summary>
    [GeneratedRegex("client[ -]([0-9]+)")]
    private static partial Regex NewClient();
}
