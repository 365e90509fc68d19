using BfsSoak.Checking;

namespace BfsSoak.Programs;

/// <summary>How data is read or written.</summary>
internal enum Via
{
    /// <summary>pread or pwrite.</summary>
    Call,

    /// <summary>pread of no more than fstat says that the file has.</summary>
    Size,

    /// <summary>The descriptor's memory map.</summary>
    Map,
}

/// <summary>An open file of a random program, which records its calls.</summary>
/// <param name="number">What the history calls it.</param>
internal sealed class Descriptor(Recorder recorder, string subject, int number, int handle)
{
    private Mapping? _mapping;

    public string Subject => subject;

    public int Handle => handle;

    /// <summary>Maps the first blocks, which the file must have, until the descriptor is closed.</summary>
    public void Map(int blocks) => _mapping ??= new Mapping(Use(), blocks * Blocks.Size);

    public void Read(int first, int count, Via via)
    {
        byte[] data = new byte[count * Blocks.Size];
        int offset = first * Blocks.Size;
        Use();
        if (via == Via.Map)
        {
            _mapping!.Read(data, offset);
        }
        else
        {
            long length = via == Via.Size ? Math.Clamp(Posix.SizeOf(handle) - offset, 0, data.Length) : data.Length;
            Posix.ReadAt(handle, data.AsSpan(0, (int)length), offset);
        }
        Add(Step.Got, $"{first} {NameOf(via)} {Blocks.Describe(subject, data, first)}");
    }

    public void Write(int first, int count, int version, Via via = Via.Call)
    {
        byte[] data = Blocks.Make(subject, first, count, version);
        Add(Step.Writing, $"{first} {count} {version} {NameOf(via)}");
        if (via == Via.Map)
        {
            _mapping!.Write(data, first * Blocks.Size);
        }
        else
        {
            Posix.WriteAt(handle, data, first * Blocks.Size);
        }
    }

    public void Append(int version) => Append(version, () => Posix.Write(handle, Blocks.Make(subject, 0, 1, version)));

    /// <param name="append">Adds the record.</param>
    public void Append(int version, Action append)
    {
        Add(Step.Appending, $"{version}");
        append();
    }

    /// <summary>Records the versions of all records that were found.</summary>
    public void NoteRecords(IEnumerable<string> versions) => Add(Step.GotLog, string.Join(' ', versions));

    public void ReadLog() =>
        Add(Step.GotLog, Blocks.Describe(subject, Posix.ReadToEnd(Use())).Replace($"{Blocks.Misplaced}", ""));

    /// <summary>Records which version of a replaced file this is.</summary>
    /// <param name="whole">Reads all of it, and not from the kernel's cache.</param>
    public void Identify(bool whole)
    {
        if (whole)
        {
            Posix.DropPages(handle);
        }
        byte[] data = new byte[whole ? Posix.SizeOf(Use()) : Blocks.Size];
        Posix.ReadAt(Use(), data, 0);
        Add(Step.Found, string.Join('+', Blocks.Describe(subject, data).Split(' ').Distinct()));
    }

    /// <returns>Whether it was granted.</returns>
    public bool Lock(FileLock wanted, bool waits)
    {
        Add(Step.Locking, $"{wanted}");
        try
        {
            wanted.Acquire(handle, waits);
        }
        catch (PosixException e) when (e.Errno == (waits ? PosixException.Interrupted : PosixException.TryAgain))
        {
            recorder.Add(Step.Denied, subject, e.Message);
            return false;
        }
        recorder.Add(Step.Locked, subject);
        return true;
    }

    public void Unlock(FileLock held)
    {
        recorder.Add(Step.Unlocking, subject, "unlock");
        held.Release(handle);
    }

    public void UnlockByClosing()
    {
        recorder.Add(Step.Unlocking, subject, "close");
        Close();
    }

    public void Sync()
    {
        recorder.AwaitSyncsAllowed();
        Posix.Sync(Use());
        Add(Step.Flushed, "fsync");
    }

    public void SyncMap()
    {
        recorder.AwaitSyncsAllowed();
        _mapping!.Sync();
        Add(Step.Flushed, "msync");
    }

    public void Close()
    {
        Use();
        Posix.Close(Forget());
        Add(Step.Flushed, "close");
    }

    /// <summary>Unmaps the file, and leaves closing it to the caller.</summary>
    public int Forget()
    {
        _mapping?.Dispose();
        recorder.Remove(this);
        return handle;
    }

    private static string NameOf(Via via) => via.ToString().ToLowerInvariant();

    private int Use()
    {
        recorder.Subject = subject;
        return handle;
    }

    private void Add(Step step, string detail) => recorder.Add(step, subject, $"{number} {detail}");
}
