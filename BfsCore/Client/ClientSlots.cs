namespace BfsCore.Client;

/// <summary>A client's slots, and which of them are free.</summary>
internal sealed class ClientSlots
{
    private readonly Stack<ClientSlot> _free;

    public ClientSlots(ClusterConfig config)
    {
        All = [.. Enumerable.Range(0, config.SlotsPerClient).Select(i => new ClientSlot(config.N) { Index = i })];
        _free = new Stack<ClientSlot>(Enumerable.Reverse(All));
    }

    public ClientSlot[] All { get; }

    public int FreeCount => _free.Count;

    public bool AreIdle => _free.Count == All.Length;

    public ClientSlot? TryTake() => _free.TryPop(out ClientSlot? slot) ? slot : null;

    public void Free(ClientSlot slot) => _free.Push(slot);
}
