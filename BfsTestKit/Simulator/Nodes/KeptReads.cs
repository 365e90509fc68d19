using BfsCore.Client;
using BfsSim.Services;

namespace BfsSim.Nodes;

/// <summary>
/// What one client has read of the key-value map, for as long as its lease says that nobody else changed it. Its own
/// changes it knows itself: nothing of a key is kept while one is under way, nor a read that was under way together
/// with one.
/// </summary>
internal sealed class KeptReads(BftClient client)
{
    private readonly Dictionary<uint, Key> _keys = [];

    /// <summary>Reads that were answered without asking anybody.</summary>
    public long Used { get; private set; }

    /// <summary>The result of a read, if it is known; to be asked before the operation is invoked otherwise.</summary>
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

        /// <summary>Own changes under way, and how often one began or ended.</summary>
        public int Changing { get; set; }
        public long Changes { get; private set; }

        public void Change()
        {
            Changes++;
            Result = null;
        }
    }
}
