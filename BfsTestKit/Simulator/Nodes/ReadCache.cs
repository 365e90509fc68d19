using BfsCore.Client;
using BfsSim.Services;

namespace BfsSim.Nodes;

/// <summary>
/// A client's cache of the key-value map, valid while its lease lasts. The client tracks its own writes: it caches
/// nothing of a key while a write to it is in flight, nor a read that overlapped one.
/// </summary>
internal sealed class ReadCache(BftClient client)
{
    private readonly Dictionary<uint, Key> _keys = [];

    /// <summary>Cache hits.</summary>
    public long Used { get; private set; }

    /// <summary>The cached result of a read, or null. Call it before invoking the operation.</summary>
    public byte[]? Find(byte[] operation, long nowMicros)
    {
        client.Lease.Use(nowMicros);
        uint part = PartOf(operation);
        if (operation[0] != 'g' || !_keys.TryGetValue(part, out Key? key) || key.Result is null
            || !client.Lease.Holds(part, key.Stamp, nowMicros))
        {
            return null;
        }
        Used++;
        return key.Result;
    }

    /// <summary>An operation is about to be invoked.</summary>
    /// <returns>What <see cref="Completed"/> is to be given.</returns>
    public (long Stamp, long Changes) Begin(byte[] operation)
    {
        Key key = KeyOf(operation);
        if (operation[0] != 'g')
        {
            key.Changing++;
            key.Change();
        }
        return (client.Lease.Stamp, key.Changes);
    }

    public void Completed(byte[] operation, ReadOnlySpan<byte> result, (long Stamp, long Changes) begun)
    {
        Key key = KeyOf(operation);
        if (operation[0] != 'g')
        {
            key.Changing--;
            key.Change();
        }
        else if (client.ResultMayBeKept && key.Changing == 0 && key.Changes == begun.Changes)
        {
            (key.Result, key.Stamp) = (result.ToArray(), begun.Stamp);
        }
    }

    private Key KeyOf(byte[] operation)
    {
        uint part = PartOf(operation);
        return _keys.TryGetValue(part, out Key? key) ? key : _keys[part] = new Key();
    }

    private static uint PartOf(byte[] operation) => KeyValueService.PartOf(operation.AsSpan(2, operation[1]));

    private sealed class Key
    {
        public byte[]? Result { get; set; }
        public long Stamp { get; set; }

        /// <summary>Own writes in flight, and the number of their starts and completions.</summary>
        public int Changing { get; set; }
        public long Changes { get; private set; }

        public void Change()
        {
            Changes++;
            Result = null;
        }
    }
}
