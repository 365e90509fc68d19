using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;
using static BfsTests.Fuse.TimedMount;
using FileAttributes = BfsDrive.Protocol.FileAttributes;

namespace BfsTests.Fuse;

/// <summary>Three mounts, each of which holds a directory of its own with the files warm0 to warm7.</summary>
internal sealed class PartialHolders : IDisposable
{
    public PartialHolders()
    {
        Drive = new TestDrive { CanLosePower = true };
        Mounts = [.. Enumerable.Range(0, 3).Select(_ => new TimedMount(Drive, delegates: true))];
        Homes = [.. Mounts.Select((mount, i) => mount.Mkdir($"home{i}"))];
        for (int i = 0; i < Mounts.Length; i++)
        {
            Fill(i, "warm", 8);
        }
        Drive.Idle(0.1);
    }

    public TestDrive Drive { get; }

    public TimedMount[] Mounts { get; }

    public FileHandle[] Homes { get; }

    public static string? Load(TimedMount mount, FileHandle directory, string name)
    {
        if (mount.Find(name, directory) is not { Failed: false } found)
        {
            return null;
        }
        OpenFile file = mount.Open(found.Value.Handle, OpenMode.Read | OpenMode.WithContent);
        string text = mount.Read(file);
        mount.Files.Release(file);
        return text;
    }

    public void Dispose() => Drive.Dispose();

    /// <returns>How many of the mutations were predicted.</returns>
    public long Fill(int mount, string prefix, int files)
    {
        long before = Mounts[mount].Mutator.Predicted;
        for (int i = 0; i < files; i++)
        {
            Save(Mounts[mount], Homes[mount], $"{prefix}{i}", "x");
        }
        return Mounts[mount].Mutator.Predicted - before;
    }

    public void Save(TimedMount mount, FileHandle directory, string name, string text)
    {
        Outcome<FileAttributes> found = mount.Find(name, directory);
        OpenFile file = found.Failed ? mount.Create(name, directory) : mount.Open(found.Value.Handle);
        Assert.Equal(Errno.Ok, Drive.Wait(mount.Files.WriteAsync(file, 0, Bytes(text), keepSetId: false)));
        Assert.Equal(Errno.Ok, mount.Flush(file));
        mount.Files.Release(file);
    }

    /// <summary>No result differed from its prediction, and no mount has logged a loss.</summary>
    public void AssertNoLoss() =>
        Assert.All(Mounts, mount => Assert.Equal((0, 0), (mount.Mutator.Mispredicted, mount.Log.Count(""))));
}
