namespace BfsCore.Messages.Authentication;

/// <summary>
/// Bounds the signature checks per tenth of a second that peers can cause (§5.5, pitfall 2). Checks requested under a
/// replica's MAC are counted apart from those in an unauthenticated name.
/// </summary>
internal sealed class SignatureBudget(int replicas, int clients)
{
    private const long PeriodMicros = 100_000;

    /// <summary>Checks of what one replica brings under its own MAC: its pre-prepares and relays.</summary>
    public const int PerReplica = 200;

    /// <summary>Checks of signed requests that come in one client's name, and as many of its keys.</summary>
    public const int PerClient = 32;

    /// <summary>The total for all clients: a flood of forgeries takes a twentieth of a processor.</summary>
    public const int AllClients = 48;

    /// <summary>Checks of keys that come in one replica's name.</summary>
    public const int KeysPerReplica = 8;

    private readonly Checks _replicas = new(replicas, PerReplica, replicas * PerReplica);
    private readonly Checks _replicaKeys = new(replicas, KeysPerReplica, replicas * KeysPerReplica);

    // Separate, so that a flood of requests keeps no client from joining.
    private readonly Checks _requests = new(clients, PerClient, AllClients);
    private readonly Checks _clientKeys = new(clients, PerClient, AllClients);
    private long _periodStartMicros;

    /// <summary>A check of a request.</summary>
    /// <param name="principal">A replica's index, or n plus a client's.</param>
    public bool TrySpend(int principal, long nowMicros)
    {
        Advance(nowMicros);
        return principal < replicas ? _replicas.TrySpend(principal) : _requests.TrySpend(principal - replicas);
    }

    /// <summary>A check of a NEW-KEY.</summary>
    /// <param name="principal">A replica's index, or n plus a client's.</param>
    public bool TrySpendKey(int principal, long nowMicros)
    {
        Advance(nowMicros);
        return principal < replicas ? _replicaKeys.TrySpend(principal) : _clientKeys.TrySpend(principal - replicas);
    }

    private void Advance(long nowMicros)
    {
        if (nowMicros - _periodStartMicros >= PeriodMicros)
        {
            _periodStartMicros = nowMicros;
            _replicas.Clear();
            _replicaKeys.Clear();
            _requests.Clear();
            _clientKeys.Clear();
        }
    }

    /// <summary>Checks of one kind, with a bound for each principal and one for all together.</summary>
    private sealed class Checks(int principals, int mostOfEach, int mostOfAll)
    {
        private readonly int[] _spent = new int[principals];
        private int _all;

        public bool TrySpend(int index)
        {
            if (_all >= mostOfAll || _spent[index] >= mostOfEach)
            {
                return false;
            }
            _spent[index]++;
            _all++;
            return true;
        }

        public void Clear()
        {
            Array.Clear(_spent);
            _all = 0;
        }
    }
}
