namespace BfsCore;

/// <summary>
/// Which parts of the state an execution read and changed, as the service names them: so that clients may keep results,
/// and are told when a part changes that they rest on (docs/protocol.md, "Leases"). A part is whatever the service
/// likes, an inode or a key; its number's last 16 bits count, so that two parts may be taken for one. To name too many
/// costs time and nothing else; to name too few gives clients old results.
/// </summary>
public sealed class TouchedParts
{
    /// <summary>Parts that can be told apart.</summary>
    public const int Count = 1 << 16;

    /// <summary>An execution that touches more has touched everything.</summary>
    public const int Most = 1024;

    /// <summary>Services name the same few parts again and again: so far back is looked.</summary>
    private const int Remembered = 4;

    private readonly uint[] _parts = new uint[Most];
    private int _count;

    /// <summary>More parts than are kept were touched.</summary>
    internal bool IsAll { get; private set; }

    /// <summary>With <see cref="IsAll"/>, whether any was changed.</summary>
    internal bool AnyChanged { get; private set; }

    /// <summary>Of each part its number times two, and one if it was changed.</summary>
    internal ReadOnlySpan<uint> Touched => _parts.AsSpan(0, _count);

    /// <summary>The result depends on this part.</summary>
    public void Read(uint part) => Add((part & (Count - 1)) << 1);

    /// <summary>This part has changed; the result may depend on it too.</summary>
    public void Change(uint part)
    {
        AnyChanged = true;
        Add(((part & (Count - 1)) << 1) | 1);
    }

    /// <summary>Whatever anybody knows counts no longer.</summary>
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
