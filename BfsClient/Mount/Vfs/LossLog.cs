using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>Logs what happens to changes and locks when a mount is cut off, or the replicas lose power.</summary>
internal sealed class LossLog(Action<string> log)
{
    public void NoteReplay(int changes) =>
        log($"a power failure of the replicas undid {changes} changes of this mount, which it sends again");

    public void NoteResumption(int changes) => log($"sent {changes} changes that an earlier mount had saved");

    public void NoteStoreFailure(IOException failure) =>
        log($"undelivered changes cannot be saved, and are lost if this mount ends: {failure.Message}");

    public void NoteRevocation() => log("this mount lost its delegation, because it was silent for "
        + $"{DelegationWire.SilenceSeconds} s or busy for {DelegationWire.RecallSeconds} s while another mount waited");

    public void NoteEviction() => log("an administrator has evicted this mount: its locks are lost, and calls give "
        + "EIO. Unmount the drive, and mount it again");

    public void NoteLocksLost(FileHandle file) => log($"locks on the file with inode number {file.Inode} were lost to "
        + "another machine, while this one was cut off; writes to it give EIO until the programs that held them unlock "
        + "or close it");

    public void Note(Conflict conflict) => log($"conflict: {conflict}");
}
