using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>A name on the path of a pin.</summary>
internal readonly record struct PinnedName(FileHandle Directory, string Name);

/// <summary>The file that a <see cref="PinnedName"/> leads to; the default if there is none.</summary>
/// <param name="Type">Of <see cref="ModeBits.TypeMask"/>.</param>
internal readonly record struct Occupant(FileHandle Handle, uint Type, EncryptionMark Mark)
{
    public static Occupant Of(in FileAttributes stored) =>
        new(stored.Handle, stored.Mode & ModeBits.TypeMask, stored.Encryption);

    public bool IsPlainDirectory => Type == ModeBits.Directory && !Mark.Exists;
}

/// <summary>Where the paths of pins lead, according to what the mount last learned of each name on them.</summary>
internal sealed class PinnedPaths
{
    private readonly Dictionary<FileHandle, Dictionary<string, Occupant>> _directories = [];
    private readonly Dictionary<FileHandle, PinnedName> _places = [];
    private readonly HashSet<PinnedName> _doubted = [];

    /// <summary>The drive's root, or the directory that the client is confined to.</summary>
    public Occupant Top { get; set; } = new(FileHandle.Root, ModeBits.Directory, default);

    /// <summary>The names that must be looked up.</summary>
    public PinnedName[] Doubted => [.. _doubted];

    /// <summary>
    /// Follows a path through plain directories, and returns the last file reached. Unknown names are added to
    /// <see cref="Doubted"/>.
    /// </summary>
    /// <param name="isAtEnd">The whole path was followed.</param>
    /// <param name="place">The name of the result; the default for the top.</param>
    public Occupant Follow(string[] names, out bool isAtEnd, out PinnedName place)
    {
        Occupant at = Top;
        place = default;
        int followed = 0;
        for (; followed < names.Length && at.IsPlainDirectory; followed++)
        {
            place = new PinnedName(at.Handle, names[followed]);
            if (!_directories.TryGetValue(at.Handle, out Dictionary<string, Occupant>? entries))
            {
                _directories[at.Handle] = entries = [];
            }
            if (entries.TryAdd(place.Name, default))
            {
                _doubted.Add(place);
            }
            at = entries[place.Name];
        }
        isAtEnd = followed == names.Length;
        return at;
    }

    /// <summary>Takes the result of any lookup, whether or not the name exists.</summary>
    /// <returns>Whether a path may lead elsewhere now.</returns>
    public bool Notice(FileHandle directory, ReadOnlySpan<byte> name, in Occupant found)
    {
        if (Watched(directory, name) is { } place)
        {
            bool hasChanged = _directories[directory][place.Name] is var before
                && (before.Handle != found.Handle || !before.Mark.IsAlike(found.Mark));
            Settle(place, found);
            return hasChanged;
        }
        // A directory has only one name, so one that was on a pinned path has been moved.
        if (found.Type == ModeBits.Directory && _places.Count > 0 && !StoredNames.LeadsOut(directory, name)
            && _places.Remove(found.Handle, out PinnedName former))
        {
            _doubted.Add(former);
            return true;
        }
        return false;
    }

    /// <param name="found">Null keeps what was known.</param>
    public void Settle(PinnedName place, Occupant? found)
    {
        _doubted.Remove(place);
        if (found is not { } occupant)
        {
            return;
        }
        _directories[place.Directory][place.Name] = occupant;
        if (occupant.Type == ModeBits.Directory)
        {
            if (_places.TryGetValue(occupant.Handle, out PinnedName former) && former != place)
            {
                _doubted.Add(former);
            }
            _places[occupant.Handle] = place;
        }
    }

    /// <returns>Whether the name is on a path.</returns>
    public bool Doubt(FileHandle directory, ReadOnlySpan<byte> name)
    {
        if (Watched(directory, name) is not { } place)
        {
            return false;
        }
        _doubted.Add(place);
        return true;
    }

    /// <summary>Schedules a lookup of a directory's name, if that is on a pinned path.</summary>
    public void DoubtNameOf(FileHandle directory)
    {
        if (_places.TryGetValue(directory, out PinnedName place))
        {
            _doubted.Add(place);
        }
    }

    /// <summary>Schedules lookups of the known names on one path.</summary>
    public void DoubtPath(string[] names)
    {
        FileHandle at = Top.Handle;
        foreach (string name in names)
        {
            if (_directories.GetValueOrDefault(at)?.ContainsKey(name) != true)
            {
                return;
            }
            _doubted.Add(new PinnedName(at, name));
            at = _directories[at][name].Handle;
        }
    }

    public void DoubtAll()
    {
        foreach ((FileHandle directory, Dictionary<string, Occupant> entries) in _directories)
        {
            _doubted.UnionWith(entries.Keys.Select(name => new PinnedName(directory, name)));
        }
    }

    /// <returns>Null unless the name is on a path.</returns>
    public PinnedName? Watched(FileHandle directory, ReadOnlySpan<byte> name) =>
        _directories.TryGetValue(directory, out Dictionary<string, Occupant>? entries)
        && Pin.PathOf(name) is var text && entries.ContainsKey(text) ? new PinnedName(directory, text) : null;
}
