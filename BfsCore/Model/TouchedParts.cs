namespace BfsCore;

/// <summary>
/// The parts of the state that an execution read and changed, as the service names them. Clients cache results, and
/// receive an invalidation when a part that a result depends on changes (docs/internals/leases.md, "Leases"). A part is
/// whatever the service chooses, such as an inode or a key. Only the low 16 bits of its number count, so parts may
/// collide. Naming too many costs only time; naming too few gives clients stale results.
/// </summary>
public sealed class TouchedParts
{
    /// <summary>The number of distinct parts.</summary>
    public const int Count = 1 << 16;

    /// <summary>An execution that touches more has touched everything.</summary>
    public const int Most = 1024;

    /// <summary>The tag of a part as a whole. Other tags tell apart the objects whose numbers collide in it.</summary>
    internal const ushort AnyTag = ushort.MaxValue;

    /// <summary>
    /// Services name the same few parts repeatedly, so this many recent entries are searched for duplicates.
    /// </summary>
    private const int Remembered = 4;

    private readonly uint[] _parts = new uint[Most];
    private readonly (ushort Tag, bool IsDeleted, bool IsChanged)[] _objects = new (ushort, bool, bool)[Most];
    private int _count;

    /// <summary>More than <see cref="Most"/> parts were touched.</summary>
    internal bool IsAll { get; private set; }

    /// <summary>With <see cref="IsAll"/>, whether any was changed.</summary>
    internal bool AnyChanged { get; private set; }

    /// <summary>All parts were copied, as by a snapshot, which fixes their place in the order of changes.</summary>
    internal bool IsAllCopied { get; private set; }

    /// <summary>Each part's number times two, plus one if it must be invalidated.</summary>
    internal ReadOnlySpan<uint> Touched => _parts.AsSpan(0, _count);

    /// <summary>For each of <see cref="Touched"/>.</summary>
    internal ReadOnlySpan<(ushort Tag, bool IsDeleted, bool IsChanged)> Objects => _objects.AsSpan(0, _count);

    /// <summary>The result depends on this part.</summary>
    public void Read(uint part) => Add(part, AnyTag, isChanged: false);

    /// <summary>This part has changed; the result may depend on it too.</summary>
    public void Change(uint part) => Add(part, AnyTag, isChanged: true);

    /// <summary>Invalidates everything that clients have cached.</summary>
    public void ChangeAll() => (IsAll, AnyChanged) = (true, true);

    /// <summary>As <see cref="Read"/>, but all 32 bits count.</summary>
    internal void ReadObject(uint number) => Add(number, TagOf(number), isChanged: false);

    /// <summary>As <see cref="Change"/>, but all 32 bits count.</summary>
    internal void ChangeObject(uint number) => Add(number, TagOf(number), isChanged: true);

    /// <summary>
    /// Changes an object that no other client can have cached. That invalidates nothing, but later operations on the
    /// object depend on this one.
    /// </summary>
    internal void ChangePrivateObject(uint number) => Add(number, TagOf(number), isChanged: true, isPrivate: true);

    /// <summary>
    /// The operation's client has no use for this object any more, so it need not be told when the number is reused.
    /// For other clients the deletion is a change like any other.
    /// </summary>
    internal void DeleteObject(uint number) => Add(number, TagOf(number), isChanged: false, isDeleted: true);

    /// <summary>See <see cref="IsAllCopied"/>. It invalidates nothing.</summary>
    internal void CopyAll() => IsAllCopied = true;

    internal void Clear() => (_count, IsAll, AnyChanged, IsAllCopied) = (0, false, false, false);

    private static ushort TagOf(uint number) => (ushort)Math.Min((number / Count) + 1, AnyTag);

    private void Add(uint number, ushort tag, bool isChanged, bool isDeleted = false, bool isPrivate = false)
    {
        bool invalidates = isChanged && !isPrivate;
        uint touched = ((number & (Count - 1)) << 1) | (invalidates ? 1u : 0);
        AnyChanged |= invalidates;
        for (int i = _count - 1; i >= Math.Max(0, _count - Remembered); i--)
        {
            if (_parts[i] >> 1 == touched >> 1 && _objects[i].Tag == tag)
            {
                (_parts[i], _objects[i]) = (_parts[i] | touched, (tag, isDeleted, isChanged || _objects[i].IsChanged));
                return;
            }
        }
        if (_count == Most)
        {
            IsAll = true;
            return;
        }
        _objects[_count] = (tag, isDeleted, isChanged);
        _parts[_count++] = touched;
    }
}
