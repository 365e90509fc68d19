using BfsClient.Mount.WriteBack;
using BfsCore.FileProtocol;

namespace BfsClient.Mount.Vfs;

/// <summary>Logs lost mutations and locks.</summary>
internal sealed class LossLog(Action<string> log)
{
    private const int MaxPaths = 1000;

    /// <summary>How many acknowledged mutations were refused or not sent.</summary>
    public long LostMutations { get; private set; }

    /// <param name="paths">The files that were mutated since the last sync.</param>
    public void NoteRollback(IEnumerable<string> paths)
    {
        log("rollback: the replicas lost power before the last operations of this mount were durable, and undid them");
        foreach ((int index, string path) in paths.Take(MaxPaths + 1).Index())
        {
            log(index == MaxPaths ? "more files may have lost changes, which are not listed here"
                : $"{path}: changes since the last sync may be lost, and the next fsync gives EIO; check it or write "
                    + "it again");
        }
    }

    public void NoteRevocation() => log("this mount lost the delegation, as it did not return it within 2 s: other "
        + "mounts may have missed its last changes and locks, and changes may wait for the replicas for 10 minutes");

    public void NoteEviction() => log("an administrator has evicted this mount: its locks and unsent changes are lost, "
        + "and calls give EIO. Unmount the drive, and mount it again");

    public void NoteLocksLost(FileHandle file) => log($"locks on the file with inode number {file.Inode} were lost to "
        + "another machine, while this one was cut off or after a power failure of the replicas; writes to it "
        + "give EIO until the programs that held them unlock or close it");

    public void NoteStop() => log("this mount has lost a change and is read-only now, since a program may be about to "
        + "remove the original of a lost copy. Check the files that this log names, and then run \"bfs resume\"");

    public void NoteResumption() => log("a user has resumed this mount: it takes changes again");

    /// <summary>The queue's bounds limit how many one disconnection can lose.</summary>
    public void Note(LostMutation lost)
    {
        LostMutations++;
        log(lost.ToString());
    }
}
