using System.Buffers.Binary;
using BfsCore.Crypto;
using BfsCore.Model.Configuration;

namespace BfsCore.Messages.Authentication;

/// <summary>
/// A replica's session keys (§3.2.1, §4.3.1): for each other replica the key for messages to it (which that replica
/// chose) and for messages from it (which this one chose); for each client one key per direction (from the client's
/// secret).
///
/// In BFT-PK (§2.3) what goes to all replicas or to clients is signed with the long-term key instead; session keys
/// remain for what one replica tells another and nobody else needs to believe.
/// </summary>
internal sealed class ReplicaKeys(ClusterConfig config, ReplicaId self, INetwork network, IKeyExchange exchange,
    IEntropy entropy, IStableStore store, SignatureBudget budget) : IPeerKeys
{
    private const long AnswerIntervalMicros = 100_000;

    /// <summary>
    /// Rate limit on each principal's key changes, with a burst allowance: each change is written to disk, and
    /// invalidates messages in flight.
    /// </summary>
    private const long KeyIntervalMicros = 200_000;
    private const int KeyBurst = 5;

    private readonly bool _signed = config.Format.Signed;

    private readonly MacKey?[] _toReplica = new MacKey?[config.N];
    private readonly MacKey?[] _fromReplica = new MacKey?[config.N];

    // Replicas make requests too, but sign them, so their entries have no keys.
    private readonly MacKey?[] _toClient = new MacKey?[config.RequesterCount];
    private readonly MacKey?[] _fromClient = new MacKey?[config.RequesterCount];
    // The key that each principal used before its present one.
    private readonly MacKey?[] _formerFrom = new MacKey?[config.PrincipalCount];
    private readonly ulong[] _clientSession = new ulong[config.RequesterCount];
    private readonly long[] _clientKeyMicros = new long[config.Clients.Count];
    private readonly int[] _generations = [.. config.Clients.Select(client => client.Generation)];
    private readonly bool[] _forgotten = new bool[config.Clients.Count];

    /// <summary>The serial of the last message that proved each client's address, under its present key.</summary>
    private readonly ulong[] _addressSerial = new ulong[config.Clients.Count];

    /// <summary>The address that each client has proved last.</summary>
    private readonly SourceAddress[] _provedAt = new SourceAddress[config.Clients.Count];

    /// <summary>Where the last request for each client's key went.</summary>
    private readonly SourceAddress[] _askedAt = new SourceAddress[config.Clients.Count];

    // For the rate limit: each principal's theoretical arrival time.
    private readonly long[] _keysMicros = new long[config.PrincipalCount];
    private readonly ulong[] _lastCounter = [.. Enumerable.Range(0, config.N).Select(store.LoadCounter),
        .. config.Clients.Select(client => StoredCounterOf(store, client))];
    private readonly long[] _lastAnswerMicros = [.. Enumerable.Repeat(-AnswerIntervalMicros, config.PrincipalCount)];
    private readonly long[] _lastRequestMicros = [.. Enumerable.Repeat(-AnswerIntervalMicros, config.PrincipalCount)];
    private readonly byte[] _lastNewKey = new byte[NewKey.SizeFor(config.N)];
    private readonly byte[] _scratch = new byte[NewKey.SizeFor(config.N)];
    private ulong _session;
    private ulong _troubledReplicas;

    /// <summary>An earlier incarnation of this replica had keys of clients.</summary>
    public bool HadClients { get; } = config.Clients.Any(client => store.LoadCounter(client.Id.Value) > 0);

    /// <summary>
    /// An intruder knows the keys that this replica shared with clients, so a replayed NEW-KEY must not reinstall one
    /// (§4.3.2).
    /// </summary>
    public void DistrustClientKeys() => Array.Fill(_forgotten, true);

    /// <summary>Expires the keys of clients that have not changed them since then (§4.3.1).</summary>
    public void ForgetClientKeysBefore(long micros)
    {
        for (int client = 0; client < config.Clients.Count; client++)
        {
            if (_fromClient[client] is not null && _clientKeyMicros[client] < micros)
            {
                (_fromClient[client], _toClient[client], _forgotten[client]) = (null, null, true);
                _formerFrom[config.N + client] = null;
                network.ForgetSecrets(config.Clients[client].Id.Value);
            }
        }
    }

    /// <summary>Chooses fresh keys for messages from the other replicas and announces them.</summary>
    public void Refresh()
    {
        Span<byte> keys = stackalloc byte[config.N * MacKey.KeyBytes];
        entropy.Fill(keys);
        ulong counter = _lastCounter[self.Value] = exchange.NextCounter();
        if (_session == 0)
        {
            _session = counter;
        }
        exchange.Create(_lastNewKey, self.Value, counter, _session, keys);
        for (int j = 0; j < config.N; j++)
        {
            ReadOnlySpan<byte> key = keys.Slice(j * MacKey.KeyBytes, MacKey.KeyBytes);
            _formerFrom[j] = _fromReplica[j];
            _fromReplica[j] = j == self.Value ? null : new MacKey(key);
            if (j != self.Value)
            {
                network.UseSecret(self.Value, j, chosenHere: true, counter, key);
            }
        }
        network.MulticastToReplicas(_lastNewKey);
    }

    /// <summary>The counter of the last NEW-KEY that was accepted from a replica, or that this one has sent.</summary>
    internal ulong CounterOf(ReplicaId replica) => _lastCounter[replica.Value];

    /// <summary>The session that the client's present key belongs to; zero when there is no key.</summary>
    public ulong ClientSession(int clientIndex) => _clientSession[clientIndex];

    /// <summary>Whether a session or a counter is of the client whose public key is in use for its place.</summary>
    internal bool IsOfHolder(int clientIndex, ulong counter) => ClientCounters.IsOf(counter, _generations[clientIndex]);

    /// <summary>
    /// Appends an authenticator: one tag per replica, zero for itself and for those whose key is unknown; or the
    /// signature.
    /// </summary>
    public void Authenticate(ReadOnlySpan<byte> header, Span<byte> authenticator)
    {
        if (_signed)
        {
            exchange.Sign(self.Value, header, authenticator);
            return;
        }
        for (int j = 0; j < config.N; j++)
        {
            Span<byte> tag = authenticator.Slice(j * MessageHeader.TagBytes, MessageHeader.TagBytes);
            AuthenticateTo(new ReplicaId(j), header, tag);
        }
    }

    /// <summary>The same, with a receipt in this replica's own entry.</summary>
    /// <param name="covered">The MACs cover the receipt, so that a replica which forwards the message cannot alter it.
    /// Builds before version 9 reject such MACs.</param>
    internal void Authenticate(ReadOnlySpan<byte> header, Span<byte> authenticator, ulong receipt, bool covered)
    {
        Span<byte> extended = stackalloc byte[header.Length + MessageHeader.TagBytes];
        header.CopyTo(extended);
        BinaryPrimitives.WriteUInt64LittleEndian(extended[header.Length..], receipt);
        Authenticate(covered ? extended : header, authenticator);
        extended[header.Length..].CopyTo(authenticator[(self.Value * MessageHeader.TagBytes)..]);
    }

    /// <summary>Writes the single MAC of a message to one replica.</summary>
    public void AuthenticateTo(ReplicaId to, ReadOnlySpan<byte> header, Span<byte> tag)
    {
        if (_toReplica[to.Value] is { } key)
        {
            key.Sign(header, tag);
        }
        else
        {
            tag.Clear();
        }
    }

    /// <summary>Checks the single MAC of a message from a replica to this one.</summary>
    public bool VerifyFrom(ReplicaId from, ReadOnlySpan<byte> header, ReadOnlySpan<byte> tag) =>
        _fromReplica[from.Value] is { } key && key.Verify(header, tag);

    /// <summary>Checks this replica's entry of an authenticator from another replica, or its signature.</summary>
    public bool VerifyReplica(ReplicaId from, ReadOnlySpan<byte> header, ReadOnlySpan<byte> authenticator) =>
        _signed ? exchange.Verify(from.Value, header, authenticator)
            : _fromReplica[from.Value] is { } key
                && (CoversReceipt(key, from, header, authenticator) || key.Verify(header, OwnTag(authenticator)));

    private bool CoversReceipt(MacKey key, ReplicaId from, ReadOnlySpan<byte> header, ReadOnlySpan<byte> authenticator)
    {
        ReadOnlySpan<byte> receipt = authenticator.Slice(from.Value * MessageHeader.TagBytes, MessageHeader.TagBytes);
        if (!receipt.ContainsAnyExcept((byte)0))
        {
            return false;
        }
        Span<byte> extended = stackalloc byte[header.Length + receipt.Length];
        header.CopyTo(extended);
        receipt.CopyTo(extended[header.Length..]);
        return key.Verify(extended, OwnTag(authenticator));
    }

    /// <summary>
    /// Checks this replica's entry of a client's authenticator (condition 1 of §3.2.2), which is good in the client's
    /// present session; or its signature, which is good at every replica in every session (§2.3.2).
    /// </summary>
    public bool VerifyClient(int clientIndex, in Request request) =>
        _signed ? exchange.Verify(request.Client.Value, request.Header, request.Authenticator)
            : _fromClient[clientIndex] is { } key && key.Verify(request.Header, OwnTag(request.Authenticator))
                && request.Session == _clientSession[clientIndex];

    /// <summary>Whether replies to the client can be authenticated.</summary>
    public bool KnowsClient(int clientIndex) => _toClient[clientIndex] is not null;

    /// <summary>Checks a client's signature of its request.</summary>
    public bool VerifySignature(in Request request) =>
        exchange.Verify(request.Client.Value, request.Header, request.Signature);

    /// <summary>The same by the key that its sender has in the replicated state.</summary>
    public bool VerifySignature(in Request request, ReadOnlySpan<byte> publicKey) =>
        exchange.Verify(request.Client.Value, publicKey, request.Header, request.Signature);

    /// <summary>The counter of this replica's co-processor.</summary>
    public ulong NextCounter() => exchange.NextCounter();

    /// <summary>Signs a request of this replica itself, in place.</summary>
    public void SignRequest(Span<byte> request) =>
        exchange.Sign(self.Value, request[..Request.HeaderBytes], request[^Request.SignatureBytes..]);

    /// <summary>
    /// Writes the single MAC of a reply, or the signature; false when the client has no key here, and so no address
    /// either.
    /// </summary>
    public bool AuthenticateToClient(int clientIndex, ReadOnlySpan<byte> header, Span<byte> proof)
    {
        if (_toClient[clientIndex] is not { } key)
        {
            return false;
        }
        if (_signed)
        {
            exchange.Sign(self.Value, header, proof);
        }
        else
        {
            key.Sign(header, proof);
        }
        return true;
    }

    /// <summary>
    /// Writes the MAC of a message to one client that nobody else has to believe, in BFT-PK too; false as above.
    /// </summary>
    public bool SealToClient(int clientIndex, ReadOnlySpan<byte> message, Span<byte> tag)
    {
        _toClient[clientIndex]?.Sign(message, tag);
        return KnowsClient(clientIndex);
    }

    /// <summary>Checks such a MAC of a client's.</summary>
    public bool VerifyFromClient(int clientIndex, ReadOnlySpan<byte> message, ReadOnlySpan<byte> tag) =>
        _fromClient[clientIndex] is { } key && key.Verify(message, tag);

    /// <summary>
    /// Binds the client's address to the source of an authentic message that it sent to this replica alone.
    /// </summary>
    /// <param name="serial">Increases with each message, so that a replay changes nothing.</param>
    internal void ConfirmAddress(int clientIndex, ulong serial, SourceAddress source)
    {
        if (serial > _addressSerial[clientIndex])
        {
            (_addressSerial[clientIndex], _provedAt[clientIndex]) = (serial, source);
            network.BindClient(config.Clients[clientIndex].Id, source);
        }
    }

    internal bool IsProvedAddress(int clientIndex, SourceAddress source) => _provedAt[clientIndex] == source;

    /// <summary>Signs a header with this replica's long-term key.</summary>
    internal void Sign(ReadOnlySpan<byte> header, Span<byte> signature) =>
        exchange.Sign(self.Value, header, signature);

    /// <summary>
    /// Replaces a member's long-term key, and discards the session keys and counters of the previous one.
    /// </summary>
    public void Replace(int principal, ReadOnlyMemory<byte> publicKey)
    {
        store.SaveCounter(principal, 0);
        Install(principal, publicKey, lastCounter: 0);
    }

    /// <summary>
    /// Gives a client's place to another holder. A restarted replica reloads a registered holder, and perhaps its
    /// predecessors first, so that holder's counter must stay.
    /// </summary>
    internal void Replace(ClientInfo was, ClientInfo now)
    {
        ulong stored = store.LoadCounter(now.Id.Value);
        bool isOtherKey = was.Generation == now.Generation
            && (now.Generation == 0 || (!was.PublicKey.IsEmpty && !now.PublicKey.IsEmpty));
        if (isOtherKey || (stored != 0 && !ClientCounters.IsFrom(stored, now.Generation)))
        {
            store.SaveCounter(now.Id.Value, 0);
        }
        _generations[config.ClientIndex(now.Id)] = now.Generation;
        Install(now.Id.Value, now.PublicKey, StoredCounterOf(store, now));
    }

    private void Install(int principal, ReadOnlyMemory<byte> publicKey, ulong lastCounter)
    {
        exchange.Replace(principal, publicKey);
        int index = config.PlaceOf(principal);
        (_lastCounter[index], _formerFrom[index]) = (lastCounter, null);
        network.ForgetSecrets(principal);
        if (index < config.N)
        {
            _toReplica[index] = _fromReplica[index] = null;
        }
        else
        {
            _toClient[index - config.N] = _fromClient[index - config.N] = null;
        }
    }

    /// <summary>The place may have been reused while this replica was down.</summary>
    private static ulong StoredCounterOf(IStableStore store, ClientInfo client) =>
        store.LoadCounter(client.Id.Value) is var counter && ClientCounters.IsOf(counter, client.Generation)
            ? counter : 0;

    int IPeerKeys.Self => self.Value;

    void IPeerKeys.Sign(int to, ReadOnlySpan<byte> header, Span<byte> tag)
    {
        if (config.PlaceOf(to) is >= 0 and var index)
        {
            (index < config.N ? _toReplica[index] : _toClient[index - config.N])?.Sign(header, tag);
        }
    }

    bool IPeerKeys.Verify(int from, ReadOnlySpan<byte> header, ReadOnlySpan<byte> tag)
    {
        int index = config.PlaceOf(from);
        if (index < 0)
        {
            return false;
        }
        MacKey? present = index < config.N ? _fromReplica[index] : _fromClient[index - config.N];
        return present?.Verify(header, tag) == true || _formerFrom[index]?.Verify(header, tag) == true;
    }

    private ReadOnlySpan<byte> OwnTag(ReadOnlySpan<byte> authenticator) =>
        authenticator.Slice(self.Value * MessageHeader.TagBytes, MessageHeader.TagBytes);

    private bool HasKey(int index) =>
        index < config.N ? _toReplica[index] is not null : _fromClient[index - config.N] is not null;

    /// <summary>Handles NEW-KEY: an old counter is refused (§4.3.1).</summary>
    /// <returns>Whether new keys were installed.</returns>
    public bool OnNewKey(in NewKey message, SourceAddress source, long nowMicros)
    {
        int index = config.PlaceOf(message.Principal);
        if (index < 0 || message.Principal == self.Value || (index >= config.N
            && !(IsOfHolder(index - config.N, message.Session) && IsOfHolder(index - config.N, message.Counter))))
        {
            return false;
        }
        // The very last NEW-KEY may install its key again in a replica that was restarted: it is still the newest one.
        bool again = message.Counter == _lastCounter[index] && !HasKey(index)
            && !(index >= config.N && _forgotten[index - config.N]);
        if (message.Counter <= _lastCounter[index] && !again)
        {
            if (index >= config.N && !HasKey(index))
            {
                // The sender believes the key valid and retransmits it. With encryption, none of its other messages can
                // be read until it sends a new one.
                OnKeyTrouble(message.Principal, source, nowMicros);
            }
            return false;
        }
        // A session is named by its first counter. Rate limits are checked before any public-key work.
        if (message.Session > message.Counter || !MayChangeKey(index, nowMicros)
            || !budget.TrySpendKey(index, nowMicros))
        {
            return false;
        }
        Span<byte> secret = stackalloc byte[MacKey.KeyBytes];
        if (!exchange.TryOpen(message, self, secret))
        {
            return false;
        }
        _keysMicros[index] = Math.Max(_keysMicros[index], nowMicros) + KeyIntervalMicros;
        _lastCounter[index] = message.Counter;
        if (index < config.N || !KnowsSuccessor(index - config.N))
        {
            store.SaveCounter(message.Principal, message.Counter);
        }
        if (index < config.N)
        {
            _toReplica[index] = new MacKey(secret);
        }
        else
        {
            int client = index - config.N;
            _formerFrom[index] = _fromClient[client];
            (_fromClient[client], _toClient[client]) = KeyExchange.DeriveClientKeys(secret);
            _clientSession[client] = message.Session;
            (_clientKeyMicros[client], _forgotten[client]) = (nowMicros, false);
            // Provisional: another recipient of this message may have forwarded it.
            _addressSerial[client] = 0;
            network.BindClient(config.Clients[client].Id, source);
        }
        network.UseSecret(self.Value, message.Principal, chosenHere: false, message.Counter, secret);
        return true;
    }

    /// <summary>Whether this replica had a later holder's key before its restart.</summary>
    private bool KnowsSuccessor(int client) => store.LoadCounter(config.Clients[client].Id.Value) is var stored
        && stored != 0 && !IsOfHolder(client, stored) && ClientCounters.IsFrom(stored, _generations[client]);

    private bool MayChangeKey(int principal, long nowMicros) =>
        _keysMicros[principal] <= nowMicros + ((KeyBurst - 1) * KeyIntervalMicros);

    /// <summary>
    /// A message from this principal could not be authenticated, or it asked: send our NEW-KEY, or ask for its.
    /// </summary>
    public void OnKeyTrouble(int principal, SourceAddress source, long nowMicros)
    {
        int index = config.PlaceOf(principal);
        if (index < 0 || principal == self.Value)
        {
            return;
        }
        _troubledReplicas |= index < config.N ? 1UL << index : 0;
        if (index >= config.N)
        {
            // An attacker who forwards a client's message first must not use up the answer that the client needs.
            if (Due(_lastRequestMicros, index, nowMicros) || source != _askedAt[index - config.N])
            {
                _askedAt[index - config.N] = source;
                SendKeyRequest(index, source);
            }
        }
        else if (Due(_lastAnswerMicros, index, nowMicros))
        {
            network.SendToReplica(new ReplicaId(index), _lastNewKey);
        }
    }

    /// <summary>One bit for each replica whose key has been missing or wrong since the last call.</summary>
    internal ulong TakeTroubledReplicas()
    {
        ulong troubled = _troubledReplicas;
        _troubledReplicas = 0;
        return troubled;
    }

    /// <summary>Asks every replica whose key is unknown for it; at most once per interval each.</summary>
    public void RequestMissingKeys(long nowMicros)
    {
        for (int j = 0; j < config.N; j++)
        {
            if (j != self.Value && _toReplica[j] is null && Due(_lastRequestMicros, j, nowMicros))
            {
                _troubledReplicas |= 1UL << j;
                int size = KeyRequest.Write(_scratch, self.Value, _lastCounter[j]);
                network.SendToReplica(new ReplicaId(j), _scratch.AsSpan(0, size));
            }
        }
    }

    private void SendKeyRequest(int index, SourceAddress source)
    {
        int size = KeyRequest.Write(_scratch, self.Value, _lastCounter[index]);
        network.Answer(source, _scratch.AsSpan(0, size));
    }

    private static bool Due(long[] last, int index, long nowMicros)
    {
        if (nowMicros - last[index] < AnswerIntervalMicros)
        {
            return false;
        }
        last[index] = nowMicros;
        return true;
    }
}
