namespace BfsCore;

/// <summary>
/// The parts of the state that an execution read and changed, as the service names them. Clients cache results, and
/// receive an invalidation when a part that a result depends on changes (docs/protocol.md, "Leases"). A part is
/// whatever the service chooses, such as an inode or a key. Only the low 16 bits of its number count, so parts may
/// collide. Naming too many costs only time; naming too few gives clients stale results.
/// </summary>
public sealed class TouchedParts
{
    /// <summary>The number of distinct parts.</summary>
    public const int Count = 1 << 16;

    /// <summary>An execution that touches more has touched everything.</summary>
    public const int Most = 1024;

    /// <summary>
    /// Services name the same few parts repeatedly, so this many recent entries are searched for duplicates.
    /// </summary>
    private const int Remembered = 4;

    private readonly uint[] _parts = new uint[Most];
    private int _count;

    /// <summary>More than <see cref="Most"/> parts were touched.</summary>
    internal bool IsAll { get; private set; }

    /// <summary>With <see cref="IsAll"/>, whether any was changed.</summary>
    internal bool AnyChanged { get; private set; }

    /// <summary>Each part's number times two, plus one if it was changed.</summary>
    internal ReadOnlySpan<uint> Touched => _parts.AsSpan(0, _count);

    /// <summary>The result depends on this part.</summary>
    public void Read(uint part) => Add((part & (Count - 1)) << 1);

    /// <summary>This part has changed; the result may depend on it too.</summary>
    public void Change(uint part)
    {
        AnyChanged = true;
        Add(((part & (Count - 1)) << 1) | 1);
    }

    /// <summary>Invalidates everything that clients have cached.</summary>
    public void ChangeAll() => (IsAll, AnyChanged) = (true, true);

    internal void Clear() => (_count, IsAll, AnyChanged) = (0, false, false);

    private void Add(uint touched)
    {
        for (int i = _count - 1; i >= Math.Max(0, _count - Remembered); i--)
        {
            if (_parts[i] >> 1 == touched >> 1)
            {
                _parts[i] |= touched;
                return;
            }
        }
        if (_count == Most)
        {
            IsAll = true;
            return;
        }
        _parts[_count++] = touched;
    }
}
