namespace BfsSoak.Programs;

/// <summary>Files that programs share without locks: each writes its own block, or appends.</summary>
internal sealed class FileActivities(Workspace space)
{
    private const string Linked = "linked", Private = "private-";
    private const int LinkedFiles = 8;
    private const int SharedFiles = 3;
    private const int PrivateFiles = 3;
    private const int AppendsPerLog = 8;

    private (int Generation, int Count) _appended;

    private static IEnumerable<string> LinkedNames =>
        Enumerable.Range(0, LinkedFiles).SelectMany(number => new[] { $"{number}a", $"{number}b" });

    public void Prepare()
    {
        space.MakeDirectory(Linked);
        for (int number = 0; number < LinkedFiles; number++)
        {
            space.MakeFile($"{Linked}/{number}a", 1);
            Posix.LinkIfPresent(space.PathOf($"{Linked}/{number}a"), space.PathOf($"{Linked}/{number}b"));
        }
    }

    /// <summary>Writes through a descriptor that stays open for a while, or reads through a new one.</summary>
    public void Share(int generation)
    {
        string prefix = $"shared{space.Random.Next(SharedFiles)}";
        if (space.OneIn(2))
        {
            ReadAfresh(space.NameOf($"{prefix}-{generation}"), Posix.Create);
            return;
        }
        Descriptor file = space.Kept(prefix, generation, Posix.ReadWrite);
        file.Write(space.Slot, 1, space.NextVersion());
        Finish(file);
    }

    public void Append(int generation)
    {
        _appended = (generation, _appended.Generation == generation ? _appended.Count : 0);
        if (_appended.Count == AppendsPerLog || space.OneIn(3))
        {
            Descriptor reader =
                space.Recorder.OpenFile(space.NameOf($"log-{generation}"), Posix.ReadOnly | Posix.Create);
            reader.ReadLog();
            reader.Close();
            return;
        }
        _appended.Count++;
        Descriptor file = space.Kept("log", generation, Posix.WriteOnly | Posix.Append);
        file.Append(space.NextVersion());
        Finish(file);
    }

    /// <summary>Writes to a file with two names, or reads all in the order of the listing, like grep -r.</summary>
    public void Links()
    {
        string SubjectOf(string name) => space.NameOf($"{Linked}/{name[..^1]}a");
        if (!space.OneIn(4))
        {
            string name = space.OneOf([.. LinkedNames]);
            Descriptor file =
                space.Recorder.OpenFile(SubjectOf(name), Posix.WriteOnly, space.NameOf($"{Linked}/{name}"));
            file.Write(space.Slot, 1, space.NextVersion());
            file.Close();
            return;
        }
        space.Recorder.Subject = space.NameOf(Linked);
        string[] names =
            [.. Directory.EnumerateFileSystemEntries(space.PathOf(Linked)).Select(p => Path.GetFileName(p))];
        if (!names.Order(StringComparer.Ordinal).SequenceEqual(LinkedNames))
        {
            throw new IOException($"the listing is {string.Join(' ', names)}");
        }
        Array.ForEach(names, name => ReadAfresh(SubjectOf(name), 0, space.NameOf($"{Linked}/{name}")));
    }

    /// <summary>Creates a file and keeps it open, uses such a file, or removes those of other programs.</summary>
    public void Remove()
    {
        Descriptor[] own = space.OpenLike(Private);
        if (own.Length == 0 || space.OneIn(5))
        {
            foreach (Descriptor old in own.SkipLast(PrivateFiles - 1))
            {
                UseIfPrivate(old);
                old.Close();
            }
            string name = $"{Private}{space.Slot}";
            Unlink(name);
            // The name is used again, so the history needs another for each file.
            space.Recorder.OpenFile(space.NameOf($"{name}#{space.NextVersion()}"),
                Posix.ReadWrite | Posix.Create | Posix.Exclusive, space.NameOf(name)).Write(0, 2, space.NextVersion());
        }
        else if (space.OneIn(4))
        {
            UseIfPrivate(space.OneOf(own));
        }
        else
        {
            // Only its owner creates a name, so that O_EXCL succeeds.
            Array.ForEach(space.Random.GetItems([.. Enumerable.Range(0, Order.MaxSlots)], 4),
                slot => Unlink($"{Private}{slot}"));
        }
    }

    /// <summary>Uses a file that may have been removed, in a way that no cache can serve.</summary>
    public void UseIfPrivate(Descriptor file)
    {
        if (space.OpenLike(Private).Contains(file))
        {
            file.Write(space.Random.Next(3), 1, space.NextVersion());
            file.Sync();
            Posix.DropPages(file.Handle);
            file.Read(0, 3, Via.Size);
        }
    }

    private void Unlink(string name)
    {
        space.Recorder.Subject = space.NameOf(name);
        Posix.RemoveIfPresent(space.PathOf(name));
    }

    private void ReadAfresh(string subject, int flags, string? name = null)
    {
        Descriptor file = space.Recorder.OpenFile(subject, space.OneOf(Posix.ReadOnly, Posix.ReadOnly, Posix.ReadWrite)
            | flags, name);
        file.Read(0, Order.MaxSlots, space.OneOf(Via.Call, Via.Size));
        file.Close();
    }

    private void Finish(Descriptor file)
    {
        if (space.OneIn(20))
        {
            file.Sync();
        }
        if (space.OneIn(2))
        {
            file.Close();
        }
    }
}
