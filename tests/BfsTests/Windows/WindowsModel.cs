using BfsClient.Mount.Windows;
using static BfsTests.Windows.DokanDriver;

namespace BfsTests.Windows;

/// <summary>
/// A file system in memory by the rules that Microsoft publishes. Each rule names its section of [MS-FSA] (File System
/// Algorithms) or its page on learn.microsoft.com. One user, no links.
/// </summary>
internal sealed class WindowsModel
{
    private const uint ReadRights = 0x21;
    private const uint WriteRights = 6;
    private const uint DeleteRight = 0x1_0000;

    public Node Root { get; } = new() { IsDirectory = true };

    public sealed class Node
    {
        public string Name { get; set; } = "";
        public Node? Parent { get; set; }
        public bool IsDirectory { get; init; }
        public bool IsReadOnly { get; set; }
        public byte[] Data { get; set; } = [];
        public SortedDictionary<string, Node> Children { get; } = new(StringComparer.OrdinalIgnoreCase);
        public List<Handle> Handles { get; } = [];
        public bool DeletePending { get; set; }

        /// <summary>A file's last write time, while it is one that was set.</summary>
        public long? Written { get; set; }

        /// <summary>
        /// "File System Behavior in the Microsoft Windows Environment": names keep their case, which does not
        /// distinguish them.
        /// </summary>
        public string Path => Parent is null ? "" : Parent.Path + "\\" + Name;

        public bool IsInUse => Handles.Count > 0 || Children.Values.Any(c => c.IsInUse);

        public bool IsBelow(Node other) => this == other || Parent?.IsBelow(other) == true;
    }

    public sealed record Handle(Node Node, uint Access, uint Share, bool DeleteOnClose)
    {
        public bool HasSetTime { get; set; }
        public bool Reads => (Access & ReadRights) != 0;
        public bool Writes => (Access & WriteRights) != 0;
        public bool Deletes => (Access & DeleteRight) != 0;
    }

    /// <summary>The directory that has the last name of a path, and what has that name.</summary>
    public (Node? Parent, Node? Node) Find(string path)
    {
        string[] names = path.Split('\\', StringSplitOptions.RemoveEmptyEntries);
        Node? parent = Root;
        foreach (string name in names[..^1])
        {
            parent = parent.Children.GetValueOrDefault(name);
            if (parent is not { IsDirectory: true })
            {
                return default;
            }
        }
        return (parent, parent.Children.GetValueOrDefault(names[^1]));
    }

    public NtStatus Create(string path, uint access, Disposition disposition, uint share, uint options, bool readOnly,
        out Handle? handle)
    {
        handle = null;
        (Node? parent, Node? node) = Find(path);
        bool directory = (options & DirectoryFile) != 0;
        bool deleteOnClose = (options & DeleteOnClose) != 0;
        bool empties = disposition is Disposition.Supersede or Disposition.Overwrite or Disposition.OverwriteIf;
        var wanted = new Handle(node ?? Root, access, share, deleteOnClose);
        NtStatus status = node?.Handles.Count > 0 ? CheckSharing(node, wanted, disposition) : NtStatus.Success;
        if (status == NtStatus.Success)
        {
            // [MS-FSA] 2.1.5.1, phase 1: a directory is created or opened, never overwritten.
            status = node switch
            {
                _ when parent is null => NtStatus.ObjectPathNotFound,
                _ when directory && empties => NtStatus.InvalidParameter,
                null when disposition is Disposition.Open or Disposition.Overwrite => NtStatus.ObjectNameNotFound,
                null => deleteOnClose && readOnly ? NtStatus.CannotDelete : NtStatus.Success,
                { IsDirectory: true } when (options & NonDirectoryFile) != 0 => NtStatus.FileIsADirectory,
                _ => CheckExisting(node, wanted, disposition, directory, empties),
            };
        }
        if (status != NtStatus.Success)
        {
            return status;
        }
        if (node is null)
        {
            node = new Node
            {
                Name = path[(path.LastIndexOf('\\') + 1)..],
                Parent = parent,
                IsDirectory = directory,
                IsReadOnly = readOnly && !directory,
            };
            parent!.Children.Add(node.Name, node);
        }
        else if (empties)
        {
            (node.Data, node.IsReadOnly, node.Written) = ([], readOnly, null);
        }
        node.Handles.Add(handle = wanted with { Node = node });
        return NtStatus.Success;
    }

    /// <summary>"Creating and Opening Files", the table of access and share modes; [MS-FSA] 2.1.5.1.2.2.</summary>
    private static NtStatus CheckSharing(Node node, Handle wanted, Disposition disposition)
    {
        // "DeleteFileW function": until the last handle is closed, nobody can open what is marked for deletion.
        if (node.DeletePending || disposition == Disposition.Create)
        {
            return node.DeletePending ? DeletePending : NtStatus.ObjectNameCollision;
        }
        return node.Handles.Any(h => Conflicts(h, wanted) || Conflicts(wanted, h)) ? NtStatus.SharingViolation
            : NtStatus.Success;

        // An open for attributes only conflicts with no other.
        static bool Conflicts(Handle one, Handle other) => (other.Reads || other.Writes || other.Deletes)
            && ((one.Reads && (other.Share & 1) == 0) || (one.Writes && (other.Share & 2) == 0)
                || (one.Deletes && (other.Share & 4) == 0));
    }

    /// <summary>[MS-FSA] 2.1.5.1.2: opening what exists.</summary>
    private static NtStatus CheckExisting(Node node, Handle wanted, Disposition disposition, bool directory,
        bool empties) => node switch
        {
            _ when disposition == Disposition.Create => NtStatus.ObjectNameCollision,
            { IsDirectory: true } => empties ? NtStatus.FileIsADirectory : NtStatus.Success,
            _ when directory => NtStatus.NotADirectory,
            { IsReadOnly: true } when wanted.Writes || empties => NtStatus.AccessDenied,
            { IsReadOnly: true } when wanted.DeleteOnClose => NtStatus.CannotDelete,
            _ => NtStatus.Success,
        };

    /// <summary>"WriteFile function": beyond the end, the gap reads as zeros.</summary>
    public static void Write(Handle handle, long offset, byte[] data, bool paging)
    {
        Node file = handle.Node;
        long at = offset < 0 ? file.Data.Length : offset;
        // "Cached file streams"; [MS-FSA] 2.1.5.3: writing pages does not move the end.
        int length = paging ? (int)Math.Clamp(file.Data.Length - at, 0, data.Length) : data.Length;
        if (length > 0)
        {
            byte[] all = file.Data;
            Array.Resize(ref all, Math.Max(all.Length, (int)at + length));
            data.AsSpan(0, length).CopyTo(all.AsSpan((int)at));
            file.Data = all;
            if (!(paging ? file.Handles.Any(h => h.HasSetTime) : handle.HasSetTime))
            {
                file.Written = null;
            }
        }
    }

    /// <summary>[MS-FSA] 2.1.5.15.2: changes through a handle that has set the time do not update it.</summary>
    public static void SetWritten(Handle handle, long time) =>
        (handle.HasSetTime, handle.Node.Written) = (true, handle.Node.IsDirectory ? null : time);

    /// <summary>[MS-FSA] 2.1.5.15.4, FileEndOfFileInformation.</summary>
    public static void SetEnd(Handle handle, int bytes)
    {
        byte[] data = handle.Node.Data;
        Array.Resize(ref data, bytes);
        handle.Node.Data = data;
        if (!handle.HasSetTime)
        {
            handle.Node.Written = null;
        }
    }

    /// <summary>[MS-FSA] 2.1.5.15.3, FileDispositionInformation.</summary>
    public static NtStatus SetDelete(Handle handle, bool pending)
    {
        NtStatus status = handle.Node switch
        {
            { IsReadOnly: true } when pending => NtStatus.CannotDelete,
            { Children.Count: > 0 } when pending => NtStatus.DirectoryNotEmpty,
            _ => NtStatus.Success,
        };
        if (status == NtStatus.Success)
        {
            handle.Node.DeletePending = pending;
        }
        return status;
    }

    /// <summary>
    /// [MS-FSA] 2.1.5.15.11, FileRenameInformation; "MoveFileExW function", MOVEFILE_REPLACE_EXISTING.
    /// </summary>
    public NtStatus Move(Handle handle, string path, bool replace)
    {
        Node node = handle.Node;
        (Node? parent, Node? there) = Find(path);
        if (parent is null)
        {
            return NtStatus.ObjectPathNotFound;
        }
        if (there is not null && there != node)
        {
            if (!replace || node.IsDirectory || there.IsDirectory || there.IsReadOnly || there.Handles.Count > 0)
            {
                return replace ? NtStatus.AccessDenied : NtStatus.ObjectNameCollision;
            }
            parent.Children.Remove(there.Name);
        }
        node.Parent!.Children.Remove(node.Name);
        (node.Name, node.Parent) = (path[(path.LastIndexOf('\\') + 1)..], parent);
        parent.Children.Add(node.Name, node);
        return NtStatus.Success;
    }

    /// <summary>
    /// [MS-FSA] 2.1.5.5 (2.1.5.4 in older editions), closing: the last handle deletes what is marked.
    /// </summary>
    public static void Close(Handle handle)
    {
        Node node = handle.Node;
        node.Handles.RemoveAll(h => ReferenceEquals(h, handle));
        node.DeletePending |= handle.DeleteOnClose;
        if (node.DeletePending && node.Handles.Count == 0)
        {
            node.DeletePending = false;
            if (node.Children.Count == 0)
            {
                node.Parent!.Children.Remove(node.Name);
            }
        }
    }
}
