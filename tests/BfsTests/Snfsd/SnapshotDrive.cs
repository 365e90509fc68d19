using BfsCore;
using BfsDrive.Protocol;
using BfsReplica.FileService.Diagnostics;
using BfsReplica.FileService.Storage;
using ExecutionContext = BfsCore.ExecutionContext;

namespace BfsTests.Snfsd;

/// <summary>A <see cref="TestVolume"/> with the calls for snapshots. Disposing checks its consistency.</summary>
internal sealed class SnapshotDrive(long sizeBytes = 32 << 20, int clients = 2) : IDisposable
{
    public const long Second = 1_000_000_000, Minute = 60 * Second, Hour = 60 * Minute;

    public TestVolume Files { get; } = new(sizeBytes, clientCount: clients);

    public RestorePlan Plan => Files.Service.Volume.Super.RestorePlan;

    /// <summary>What the last restore could not bring back.</summary>
    public string[] Notes => [.. RestoreNotes.Read(Files.Service.Volume)
        .Select(note => $"{note.Kind} {System.Text.Encoding.UTF8.GetString(note.Path)}")];

    public SnapshotList List() => SnapshotList.Read(
        new WireReader(Files.Call(FileOp.GetSnapshots, (ref WireWriter w) => w.U16(0)).Body));

    public string[] Names() => [.. List().Snapshots.Select(s => s.Name)];

    public Reply Request(string name) =>
        Files.Call(FileOp.CreateSnapshot, (ref WireWriter w) => w.Name(TestVolume.Bytes(name)));

    /// <returns>The snapshot's root.</returns>
    public FileHandle Take(string name)
    {
        Assert.Equal(Errno.Ok, Request(name).Status);
        return Find(SnapshotWire.Directory, name);
    }

    public Reply RequestRestore(FileHandle snapshot, string path = "") =>
        Files.Call(FileOp.RestoreSnapshot, (ref WireWriter w) =>
        {
            w.U32(snapshot.Generation);
            w.Name(TestVolume.Bytes(path));
        });

    public void WorkUntil(Func<bool> isDone)
    {
        while (!isDone())
        {
            Assert.True(Files.HasBackgroundWork);
            Files.DoBackgroundWork();
        }
    }

    public RestoreStatus Restore(FileHandle snapshot, string path = "", RestoreOptions options = RestoreOptions.None)
    {
        Assert.Equal(Errno.Ok, Files.RestoreSnapshot(snapshot.Generation, path, options).Status);
        Files.FinishBackgroundWork();
        return List().Restore;
    }

    /// <summary>As the administrators.</summary>
    public void Sign(DriveCommand command) => Files.Service.Execute(
        new ExecutionContext(default, Files.NextTime++, ReadOnly: false) { Version = Files.Version },
        command.Encode(), new byte[Limits.MaxResultBytes]);

    public void Delete(params FileHandle[] snapshots)
    {
        Sign(new DriveCommand([.. snapshots.Select(root => root.Generation)]));
        Files.FinishBackgroundWork();
    }

    /// <summary>Lets time pass as the replicas do: they look for work more often than once a minute.</summary>
    public void Wait(long nanos)
    {
        for (; nanos > 0; nanos -= 20 * Second)
        {
            Jump(Math.Min(nanos, 20 * Second));
        }
    }

    public void Jump(long nanos)
    {
        Files.NextTime += nanos;
        for (int steps = 0; Files.Service.HasChoresIn(
            new ExecutionContext { Version = Files.Version, ClockNanos = Files.NextTime }); steps++)
        {
            Assert.InRange(steps, 0, 1000);
            Files.DoBackgroundWork();
        }
    }

    public FileHandle Find(FileHandle directory, string path) => path.Split('/').Aggregate(directory, (at, name) =>
    {
        Reply found = Files.Lookup(at, name);
        Assert.Equal(Errno.Ok, found.Status);
        return found.Handle;
    });

    public FileHandle Put(FileHandle directory, string name, int bytes, byte value, uint mode = 0x1a4)
    {
        FileHandle file = Files.NewFile(directory, name, mode);
        Assert.Equal(Errno.Ok, Fill(file, bytes, value));
        return file;
    }

    public Errno Fill(FileHandle file, int bytes, byte value)
    {
        Errno status = Errno.Ok;
        for (int at = 0; at < bytes && status == Errno.Ok; at += FileLimits.MaxTransferBytes)
        {
            byte[] data = new byte[Math.Min(FileLimits.MaxTransferBytes, bytes - at)];
            Array.Fill(data, value);
            status = Files.Write(file, (ulong)at, data).Status;
        }
        return status;
    }

    /// <summary>All that a restore must bring back, a line for each name.</summary>
    public List<string> Describe(FileHandle directory, string path = "")
    {
        List<string> lines = [];
        foreach (Entry entry in Files.ListAll(directory).Where(entry => entry.Name is not ("." or "..")))
        {
            var a = entry.Attributes;
            byte[] names = Files.Call(FileOp.ListExtended, (ref WireWriter w) => w.Handle(a.Handle)).Body;
            lines.Add($"{path}/{entry.Name} {a.Mode:x} {a.Uid}:{a.Gid} {a.Nlink} {a.SizeBytes} {a.MtimeNanos} {a.Rdev} "
                + $"{a.Flags} {string.Join(',', System.Text.Encoding.UTF8.GetString(names).Split('\0').Order())} "
                + Convert.ToHexString(System.Security.Cryptography.SHA256.HashData(ContentOf(a.Handle))));
            lines.AddRange((a.Mode & ModeBits.TypeMask) == ModeBits.Directory
                ? Describe(a.Handle, $"{path}/{entry.Name}") : []);
        }
        return lines;
    }

    private byte[] ContentOf(FileHandle file)
    {
        List<byte> content = [.. Files.Readlink(file).Body];
        for (ulong at = 0; Files.Read(file, at, FileLimits.MaxTransferBytes).Body is { Length: > 0 } part;)
        {
            content.AddRange(part);
            at += (ulong)part.Length;
        }
        return [.. content];
    }

    public void Dispose()
    {
        IReadOnlyList<string> problems = ConsistencyCheck.Run(Files.Service);
        Files.Dispose();
        Assert.Empty(problems);
    }
}
