using System.Diagnostics;
using System.Security.Cryptography;
using System.Text.Json;
using BfsCore;
using BfsCore.Crypto;
using BfsCore.Hosting;
using BfsCore.Membership;
using BfsCore.Membership.Joining;
using BfsCore.Model.Configuration;
using BfsCore.Platform;
using BfsCore.Storage;

namespace BfsBench;

/// <summary>Admits a thousand members by one invitation, and mounts the drive 256 times at once.</summary>
internal sealed class FullCluster(BenchmarkSettings settings, Results results)
{
    private const string Company = "full";

    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(60);

    private readonly int _members = settings.Quick ? 20 : 1000;
    private readonly int _mounts = settings.Quick ? 4 : 256;

    public void Run()
    {
        using var drive = new BfsMount(SystemNames.Bfs, ["--clients", "1"], change: null);
        string root = drive.Start();
        ClusterDirectory[] machines = Register(drive);
        Add("list", "s", TreeWorkloads.Time(() => drive.Bfs("client", "list")));
        List<string> mountPoints = [];
        try
        {
            foreach (ClusterDirectory machine in machines)
            {
                mountPoints.Add(drive.MakeScratch($"drive{mountPoints.Count}"));
                ChildProgram.Run(BfsMount.CommandFor(machine.Path, Project.BfsProgram, ["mount", mountPoints[^1]]));
                YieldToReplicas(machine);
            }
            Thread.Sleep(ClientsBenchmark.IdleTime);
            using JsonDocument sessions = JsonDocument.Parse(drive.Bfs("sessions", "--json"));
            Add("mounted", "mounts", sessions.RootElement.GetProperty("clients").EnumerateArray()
                .Count(client => client.GetProperty("mounted").GetBoolean()));
            ClientsBenchmark.MeasureReplica(results, drive, Company);
            results.Keep();
            Work([root, .. mountPoints]);
        }
        finally
        {
            mountPoints.ForEach(Posix.UnmountLazily);
        }
    }

    /// <summary>Mounts have their own machines in practice. Here they would starve the replicas.</summary>
    private static void YieldToReplicas(ClusterDirectory machine)
    {
        ClientId client = ClientKeyFiles.Usable(machine, ClusterFile.Read(machine.ClusterFile))[0].Id;
        int relay = ProcessLock.HolderOf(machine.ClientLock(client))!.Value;
        ChildProgram.Run("renice", "--priority", "19", "--pgrp", $"{relay}");
        if (File.Exists($"/proc/{relay}/autogroup"))
        {
            File.WriteAllText($"/proc/{relay}/autogroup", "19");
        }
    }

    private void Add(string what, string unit, double value) =>
        results.Add($"clients-{what}-{Company}", SystemNames.Bfs, unit, value);

    /// <summary>Does in this process what "bfs join" does, which would take a second for each machine.</summary>
    /// <returns>The directories of those that are to mount.</returns>
    private ClusterDirectory[] Register(BfsMount drive)
    {
        var home = new ClusterDirectory(drive.Home);
        using KeySigner key = MemberInvitation.KeyOf(RandomNumberGenerator.GetBytes(Invitation.SecretBytes));
        ClusterConfig members = Invite(home, key);
        MemberChange offer = members.Changes[^1];
        List<ClusterDirectory> machines = [];
        foreach (ClientInfo place in ClientPlaces.ForJoining(members).Take(_members - 1).ToArray())
        {
            var machine = new ClusterDirectory(drive.MakeScratch($"machine{machines.Count}"));
            ClusterFounder.MakePrivate(machine.Keys);
            var record = Registration.Guest(place, offer, KeyFiles.Create(machine.ClientKey(place.Id)));
            using KeySigner own = KeyFiles.Open(machine.ClientKey(place.Id));
            var request = RegistrationRequest.Sign(record, members, key, own);
            ClusterConfig joined = RegistryClient.SubmitAsync(members, request, s_patience).GetAwaiter().GetResult()
                ?? throw new BenchException($"{place.Id} was not admitted");
            File.Copy(home.ClusterFile, machine.ClusterFile);
            MemberFiles.Keep(machine, offer, sync: false);
            RegistryFiles.Install(machine, joined);
            machines.Add(machine);
        }
        Add("changes", "files", Directory.GetFiles(home.Members, "*", SearchOption.AllDirectories).Length);
        return [.. machines.Take(_mounts - 1)];
    }

    private ClusterConfig Invite(ClusterDirectory home, KeySigner key)
    {
        ClusterConfig members = ClusterFile.Read(home.ClusterFile);
        using KeySigner administrator = KeyFiles.Open(home.AdministratorKey);
        var terms = new MemberChange { Number = 0, Principal = ClientPlaces.FirstStandingId, Uses = _members };
        MemberChange offer =
            ChangeOf.Invitation(terms, key.PublicKey, long.MaxValue).ProposedTo(members).SignedBy(administrator);
        MembershipClient.MakeAsync(home, members, offer, s_patience).GetAwaiter().GetResult();
        return members.Then([offer]);
    }

    /// <summary>All mounts at once write and sync a file in one directory, and then read their neighbor's.</summary>
    private void Work(string[] mountPoints)
    {
        var watch = Stopwatch.StartNew();
        AtOnce(i =>
        {
            using FileStream file = File.Create(Path.Combine(mountPoints[i], $"{i}"));
            file.Write(BitConverter.GetBytes(i));
            DurableFile.Flush(file);
        });
        AtOnce(i =>
        {
            int next = (i + 1) % mountPoints.Length;
            if (BitConverter.ToInt32(File.ReadAllBytes(Path.Combine(mountPoints[i], $"{next}"))) != next)
            {
                throw new BenchException($"mount {i} does not read what mount {next} wrote");
            }
        });
        Add("work", "s", watch.Elapsed.TotalSeconds);

        void AtOnce(Action<int> step) => Task.WaitAll(Enumerable.Range(0, mountPoints.Length).Select(i =>
            Task.Factory.StartNew(() => step(i), default, TaskCreationOptions.LongRunning, TaskScheduler.Default)));
    }
}
