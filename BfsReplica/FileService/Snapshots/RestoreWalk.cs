using System.Globalization;
using System.Text;
using BfsDrive.Protocol;
using BfsReplica.FileService.Storage;
using Directory = BfsReplica.FileService.Storage.Directory;

namespace BfsReplica.FileService.Snapshots;

/// <summary>
/// The position of a planned restore in a snapshot's tree. Every walk begins above the path, with the path's last name
/// as the only entry; the root has the empty name.
/// </summary>
internal sealed class RestoreWalk(Volume volume, Volume tree)
{
    public Directory Directories { get; } = new(tree);

    public bool IsAtTop => Job.Depth == 0;

    public byte[] TopName
    {
        get
        {
            ReadOnlySpan<byte> path = RestoreJobs.PathOf(volume);
            return path[(path.LastIndexOf((byte)'/') + 1)..].ToArray();
        }
    }

    private ref RestoreJob Job => ref RestoreJobs.Change(volume);

    public PlannedInode this[uint inode] => Job.Inodes.Get<PlannedInode>(volume, inode);

    /// <summary>Only the survey and the plan change new records, and check the space for them.</summary>
    public ref PlannedInode Change(uint inode) => ref Job.Inodes.Change<PlannedInode>(volume, inode);

    public void Begin(RestoreStage stage) => (Job.Stage, Job.Depth, Job.Next) = (stage, 0, default);

    /// <param name="top">The path's inode in this tree; 0 if there is none.</param>
    /// <returns>Null at the end of the current directory.</returns>
    public DirectoryEntry? Current(uint top)
    {
        if (!IsAtTop)
        {
            return Directories.EntryAt(tree.PeekInode(Job.Directory), Job.Next);
        }
        return top == 0 || Job.Next != default ? null : new DirectoryEntry(TopName, top, new NameCursor(0, 1));
    }

    /// <summary>Goes into an entry that is a directory, and past any other.</summary>
    public void Pass(DirectoryEntry entry)
    {
        if (!tree.PeekInode(entry.Inode).IsDirectory)
        {
            Job.Next = entry.Next;
            return;
        }
        Change(entry.Inode).After = entry.Next;
        (Job.Directory, Job.Next, Job.Depth) = (entry.Inode, default, Job.Depth + 1);
    }

    public void Leave() => (Job.Next, Job.Directory, Job.Depth) =
        (this[Job.Directory].After, tree.PeekInode(Job.Directory).Parent, Job.Depth - 1);

    /// <summary>Another name for a file that is in the way. A client may have taken it.</summary>
    public byte[] NextAsideName() => Encoding.ASCII.GetBytes(string.Create(CultureInfo.InvariantCulture,
        $"{StoredName.RestorePrefix}{volume.Super.Snapshots.Restore.Undo:x}-{unchecked(Job.AsideNames++):x}"));

    /// <summary>The name of the file that was moved aside above the path; null if there is none.</summary>
    public byte[]? TopAsideName(Directory live) => volume.IsLive(Job.TopAside) && volume.IsLive(Job.Live)
        ? live.NameOf(volume.PeekInode(Job.Live.Inode), Job.TopAsideKey, Job.TopAside.Inode) : null;

    /// <summary>Tells the requester about an entry of the current directory, or about that itself.</summary>
    public void Note(RestoreNoteKind kind, byte[]? name)
    {
        if (!RestoreNotes.Count(volume))
        {
            return;
        }
        byte[] path = name is null || IsAtTop ? [] : [(byte)'/', .. name];
        foreach (byte[] above in NamesUpwards())
        {
            path = [(byte)'/', .. above, .. path];
            if (path.Length > RestoreNotes.MaxPathBytes)
            {
                break;
            }
        }
        path = [.. RestoreJobs.PathOf(volume), .. path];
        RestoreNotes.Add(volume, kind, path.AsSpan().TrimStart((byte)'/'));
    }

    /// <summary>The names of the current directory and of those above it, without the path's last name.</summary>
    public IEnumerable<byte[]> NamesUpwards()
    {
        uint at = Job.Directory;
        for (int depth = Job.Depth; depth > 1; depth--)
        {
            uint parent = tree.PeekInode(at).Parent;
            yield return Directories.NameOf(tree.PeekInode(parent), this[at].After.Key, at)!;
            at = parent;
        }
    }
}
