namespace BfsCore.Engine.ReplicatedState;

/// <summary>The parts of the state that one client may have cached: for each, the tag of what it has read.</summary>
internal sealed class PromisedParts
{
    private const ushort None = 0;

    private readonly ushort[] _tags = new ushort[TouchedParts.Count];

    public bool Contains(int part, ushort tag) => _tags[part] is var promised and not None
        && (promised == tag || promised == TouchedParts.AnyTag || tag == TouchedParts.AnyTag);

    public void Add(int part, ushort tag) =>
        _tags[part] = _tags[part] == None || _tags[part] == tag ? tag : TouchedParts.AnyTag;

    public void AddAll() => Array.Fill(_tags, TouchedParts.AnyTag);

    /// <summary>The client has deleted an object. The promise stays if it may cover others.</summary>
    public void Remove(int part, ushort tag)
    {
        if (_tags[part] == tag && tag != TouchedParts.AnyTag)
        {
            _tags[part] = None;
        }
    }

    public void Remove(int part) => _tags[part] = None;

    public void Clear() => Array.Clear(_tags);
}
