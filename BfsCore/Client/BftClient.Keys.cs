using BfsCore.Crypto;
using BfsCore.Messages;

namespace BfsCore.Client;

/// <summary>Session keys (§4.3.1), and what is said under them: requests, leases, news of the members.</summary>
public sealed partial class BftClient
{
    /// <summary>
    /// New session keys (§4.3.1). Replies under the old ones count no longer: every certificate has replies of one age.
    /// What is under way is sent again if its certificate does not come.
    /// </summary>
    private void ChooseKeys()
    {
        Span<byte> secrets = stackalloc byte[_n * MacKey.KeyBytes];
        _entropy.Fill(secrets);
        _keyCounter = _exchange.NextCounter();
        _session = _session == 0 ? _keyCounter : _session;
        (_keysChosenMicros, _keysDemandedMicros) = (_now.MonotonicMicros, long.MaxValue);
        (_mustSign, _trustDeadlineMicros, _overtakenAt) = (false, long.MaxValue, 0);
        _exchange.Create(_newKey, Id.Value, _keyCounter, _session, secrets);
        for (int i = 0; i < _n; i++)
        {
            ReadOnlySpan<byte> secret = secrets.Slice(i * MacKey.KeyBytes, MacKey.KeyBytes);
            (_toReplica[i], _fromReplica[i]) = KeyExchange.DeriveClientKeys(secret);
            _network.UseSecret(Id.Value, i, chosenHere: true, _keyCounter, secret);
        }
        _network.MulticastToReplicas(_newKey);
        _members.OnNewKeys(_now.MonotonicMicros);
        _transit?.OnNewKeys(_now.MonotonicMicros);
        foreach (ClientSlot slot in _slots)
        {
            if (slot is { Busy: true, ReadOnly: true, Held: false } && _links?.AreBusy == true)
            {
                // As retransmissions, all these reads would be answered at once, and in full by every replica.
                Rebuild(slot);
                _gate!.HoldAgain(slot);
            }
            else if (slot.Busy)
            {
                slot.ResetReplies();
                Seal(slot.Message[..Request.SizeFor(slot.OperationBytes, _format)]);
                slot.DeadlineMicros = slot.Held ? long.MaxValue
                    : Math.Min(slot.DeadlineMicros, _now.MonotonicMicros + _ordered.TimeoutMicros(0, Jitter()));
            }
        }
    }

    /// <summary>
    /// Every T_k, or sooner to be trusted again: when nothing is under way; a quarter later in any case. A client that
    /// is idle need not.
    /// </summary>
    private void ChooseKeysIfDue()
    {
        if (KeysAreDue && (_free.Count == _slots.Length || KeysLateMicros >= KeyGraceMicros
            || _gate?.HasDrained(_now.MonotonicMicros) == true))
        {
            ChooseKeys();
        }
    }

    private bool KeysAreDue => !_unreplicated && KeysLateMicros >= 0;

    private long KeysLateMicros => Math.Max(_now.MonotonicMicros - _keysChosenMicros - KeyLifeMicros,
        _now.MonotonicMicros - _keysDemandedMicros);

    /// <summary>New keys void all that is in transit: on a slow link nothing would complete between two.</summary>
    private long KeyGraceMicros => Math.Max(_keysDemandedMicros == long.MaxValue ? KeyLifeMicros / 4 : 0,
        _links?.AreBusy == true ? Math.Min(KeyPeriodMicros / 4, KeyDrainMicros) : 0);

    private long KeyLifeMicros => Math.Min(KeyPeriodMicros, _trustDeadlineMicros - _keysChosenMicros);

    private long KeyPeriodMicros => _config.KeyRefreshMillis > 0 ? _config.KeyRefreshMillis * 1000L : long.MaxValue;

    private void Authenticate(ClientSlot slot, bool sign)
    {
        if (_unreplicated)
        {
            return;
        }
        if (sign && !slot.Signed && !_format.Signed)
        {
            slot.RequestBytes = Request.MarkSigned(slot.Buffer, slot.RequestBytes);
            slot.Signed = true;
        }
        Span<byte> message = slot.Message;
        Seal(message[..(Request.SizeFor(slot.OperationBytes, _format))]);
        if (slot.Signed)
        {
            _exchange.Sign(Id.Value, message[..Request.HeaderBytes], message[^Request.SignatureBytes..]);
            Signatures++;
        }
    }

    /// <summary>
    /// Writes the MACs of a request, or in BFT-PK its signature; also for the simulator's faulty clients, which lie
    /// under their own keys.
    /// </summary>
    /// <param name="request">Without the signature, if it has one.</param>
    internal void Seal(Span<byte> request)
    {
        int start = request.Length - _format.AuthenticatorBytes;
        if (_format.Signed)
        {
            _exchange.Sign(Id.Value, request[..Request.HeaderBytes], request[start..]);
            return;
        }
        for (int i = 0; i < _n; i++)
        {
            _toReplica[i]!.Sign(request[..Request.HeaderBytes],
                request.Slice(start + (i * MessageHeader.TagBytes), MessageHeader.TagBytes));
        }
    }

    /// <summary>
    /// A replica has no key of ours, or an old one: send NEW-KEY again, and small requests that are under way after it
    /// (large ones wait for their timer). The request for it is not authentic, so answers are limited in rate and size.
    /// </summary>
    private void OnKeyRequest(ReadOnlySpan<byte> message)
    {
        if (!KeyRequest.TryParse(message, out KeyRequest request) || request.Principal >= _n
            || _now.MonotonicMicros - _lastKeySentMicros[request.Principal] < KeyAnswerIntervalMicros)
        {
            return;
        }
        _lastKeySentMicros[request.Principal] = _now.MonotonicMicros;
        if (request.LastCounter >= _keyCounter && _now.MonotonicMicros - _keysChosenMicros >= KeyDemandMicros)
        {
            // It knew our keys and takes them no longer: it has forgotten them, or recovers.
            _keysDemandedMicros = Math.Min(_keysDemandedMicros, _now.MonotonicMicros);
            if (_links?.AreBusy != true)
            {
                ChooseKeys();
            }
        }
        var replica = new ReplicaId(request.Principal);
        _network.SendToReplica(replica, _newKey);
        foreach (ClientSlot slot in _slots)
        {
            if (slot.Busy && !slot.Held && !IsLarge(slot))
            {
                _network.SendToReplica(replica, slot.Message);
            }
        }
    }

    private void OnMember(ReadOnlySpan<byte> message)
    {
        if (_members.Hear(message, _now.MonotonicMicros))
        {
            Array.Clear(_unchecked);
            ChooseKeys();
        }
        ReleaseChecked();
    }

    /// <summary>Holds a complete certificate back if the replicas that made it may have been replaced.</summary>
    private bool HoldsForMemberCheck(int index, in Digest digest)
    {
        _members.CheckIfDue(_now.MonotonicMicros);
        if (_members.AreCurrent(_now.MonotonicMicros))
        {
            return false;
        }
        _unchecked[index] = (digest, _unchecked[index]?.SinceMicros ?? _now.MonotonicMicros);
        _slots[index].DeadlineMicros = _now.MonotonicMicros + (2 * MemberCheck.TimeoutMicros);
        return true;
    }

    private void ReleaseChecked()
    {
        for (int i = 0; i < _slots.Length && _members.AreCurrent(_now.MonotonicMicros); i++)
        {
            if (_unchecked[i] is { } held)
            {
                _unchecked[i] = null;
                // The wait says nothing about the replicas' speed.
                _slots[i].SentMicros += _now.MonotonicMicros - held.SinceMicros;
                CheckCertificate(_slots[i], i, held.Digest);
            }
        }
    }

    /// <summary>
    /// A replica could not authenticate this very request, or suspects this client: what is under way and all that
    /// follows is signed until the next change of keys (§3.2.2). Costs the client a signature for each request when a
    /// faulty replica asks for it.
    /// </summary>
    private void OnMustSign(ClientSlot demanded, in Digest digest)
    {
        if (_format.Signed || demanded.Signed || demanded.ReadOnly
            || !Request.TryParse(demanded.Message, _format, out Request request)
            || request.Digest != digest)
        {
            return;
        }
        if (!_mustSign)
        {
            _mustSign = true;
            _trustDeadlineMicros = _now.MonotonicMicros + Math.Min(KeyPeriodMicros, TrustMicros << _timesToldToSign);
            _timesToldToSign = Math.Min(_timesToldToSign + 1, MaxTrustDoublings);
        }
        foreach (ClientSlot slot in _slots)
        {
            if (slot.Busy && !slot.ReadOnly && !slot.Signed)
            {
                Authenticate(slot, sign: true);
                if (!slot.Held)
                {
                    _network.MulticastToReplicas(slot.Message);
                }
            }
        }
    }

    private void SendLease(int replica, long askedMicros, ulong life, long told)
    {
        Span<byte> message = stackalloc byte[Messages.Lease.SizeBytes];
        Messages.Lease.Write(message, askedMicros, life, told, Id);
        if (!_unreplicated)
        {
            _toReplica[replica]!.Sign(message[..Messages.Lease.HeaderBytes], message[Messages.Lease.HeaderBytes..]);
        }
        _network.SendToReplica(new ReplicaId(replica), message);
    }

    private void OnGrant(ReadOnlySpan<byte> message)
    {
        if (Grant.TryParse(message, _n, out Grant grant) && grant.Client == Id
            && (_unreplicated || _fromReplica[grant.Replica.Value]!.Verify(grant.Header, grant.Mac)))
        {
            _members.CheckIfDue(_now.MonotonicMicros);
            Lease.OnGrant(grant, _now.MonotonicMicros);
        }
    }
}
