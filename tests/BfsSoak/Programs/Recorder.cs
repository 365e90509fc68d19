using BfsSoak.Checking;

namespace BfsSoak.Programs;

/// <summary>A program's view of its mount: it records the calls on names, and owns the open descriptors.</summary>
internal sealed class Recorder(History history, string actor, string mountPoint, Inbox inbox)
{
    private readonly List<Descriptor> _open = [];
    private int _opened;

    /// <summary>The file that the current call concerns, to which an error is attributed.</summary>
    public string Subject { get; set; } = "-";

    /// <summary>In the order in which they were opened.</summary>
    public IReadOnlyList<Descriptor> Open => _open;

    public string PathOf(string name) => Path.Combine(mountPoint, name);

    public void Add(Step step, string subject, string detail = "")
    {
        Subject = subject;
        history.Add(actor, step, subject, detail);
    }

    /// <param name="subject">What the history calls the file.</param>
    /// <param name="name">Its path, if that is something else.</param>
    public Descriptor OpenFile(string subject, int flags, string? name = null)
    {
        Add(Step.Opening, subject, $"{++_opened}");
        return Keep(subject, Posix.Open(PathOf(name ?? subject), flags));
    }

    /// <summary>Opens a name that is given to one file after another, and records which file it has found.</summary>
    /// <returns>Null if there was none.</returns>
    public Descriptor? Find(string name, int flags, bool statFirst)
    {
        Add(Step.Opening, name, $"{++_opened}");
        Descriptor file;
        try
        {
            if (statFirst)
            {
                _ = Posix.SizeOf(PathOf(name));
            }
            file = Keep(name, Posix.Open(PathOf(name), flags));
        }
        catch (PosixException e) when (e.Errno == PosixException.NoEntry)
        {
            Add(Step.Found, name, $"{_opened} {RoundModel.Missing}");
            return null;
        }
        file.Identify(whole: false);
        return file;
    }

    /// <summary>Writes a version of a file under a name that no other program uses.</summary>
    public void Stage(string subject, string name, int blocks, int version)
    {
        Subject = subject;
        Descriptor file = Keep(subject, Posix.Open(PathOf(name), Posix.WriteOnly | Posix.Create | Posix.Exclusive));
        Posix.Write(file.Handle, Blocks.Make(subject, 0, blocks, version));
        Posix.Close(file.Forget());
    }

    /// <param name="rename">Gives the name to that version.</param>
    public void Rename(string subject, int version, Action rename)
    {
        Add(Step.Renaming, subject, $"{version}");
        rename();
        Add(Step.Renamed, subject);
    }

    /// <summary>Makes everything durable that this mount has done.</summary>
    public void SyncDirectory(string name)
    {
        Descriptor directory = OpenFile(name, Posix.ReadOnly);
        directory.Sync();
        directory.Close();
    }

    /// <summary>Records an error, and closes all descriptors, as their files and locks are in doubt.</summary>
    public void Fail(string error)
    {
        Add(Step.Failed, Subject, error);
        while (_open is [.., Descriptor file])
        {
            Posix.Abandon(file.Forget());
        }
    }

    public void Sweep(string directory)
    {
        Subject = directory;
        Directory.Delete(PathOf(directory), recursive: true);
    }

    public void AwaitSyncsAllowed() => inbox.AwaitSyncsAllowed();

    public void Remove(Descriptor file) => _open.Remove(file);

    private Descriptor Keep(string subject, int handle)
    {
        _open.Add(new Descriptor(this, subject, _opened, handle));
        return _open[^1];
    }
}
