using BfsCore.Model;

namespace BfsCore.Client;

/// <summary>A client's slots, and which of them are free.</summary>
internal sealed class ClientSlots
{
    /// <summary>Ordinary requests take the last.</summary>
    private readonly List<ClientSlot> _free;

    public ClientSlots(ClusterConfig config)
    {
        All = [.. Enumerable.Range(0, config.SlotsPerClient).Select(i => new ClientSlot(config.N) { Index = i })];
        _free = [.. Enumerable.Reverse(All)];
    }

    public ClientSlot[] All { get; }

    public int FreeCount => _free.Count;

    public bool AreIdle => _free.Count == All.Length;

    /// <summary>
    /// Bulk requests use their slots in turn: a backup that lags still needs the previous request of a slot.
    /// </summary>
    public ClientSlot? TryTake(bool isBulk)
    {
        for (int i = _free.Count - 1; i >= 0; i--)
        {
            ClientSlot slot = _free[i];
            if (!isBulk || BulkLimits.IsBulkSlot(slot.Index, All.Length))
            {
                _free.RemoveAt(i);
                return slot;
            }
        }
        return null;
    }

    public void Free(ClientSlot slot) => _free.Insert(slot.IsBulk ? 0 : _free.Count, slot);
}
