using System.Numerics;
using BfsCore.Messages;
using BfsCore.Net.Datagrams;
using BfsDrive.Chunks.Fragments;

namespace BfsDrive.Chunks.Writing;

/// <summary>Sends one coded chunk until n - f replicas have it on disk, or it is clear that they will not.</summary>
/// <param name="whole">The whole chunk, with its digest set. The upload releases it and the fragments.</param>
/// <param name="ended">Gets true if the chunk may be attached.</param>
internal sealed class ChunkUpload(ChunkPort port, UploadPace pace, int quorum, ChunkMessage whole,
    ChunkMessage[] fragments, Action<bool> ended)
{
    private const int MaxAttempts = 3;

    /// <summary>
    /// Added to the wait for the last receipts, to allow for scheduling delays when uploads are very fast.
    /// </summary>
    private const long GraceMicros = 30_000;

    private readonly long _number = pace.Begin();
    private long _startMicros;

    /// <summary>The replica that forwards the fragments; null if the writer sends them itself.</summary>
    private int? _relay;
    private ulong _targets;
    private ulong _stored;
    private ulong _refused;
    private bool _hasEnded;

    private bool HasQuorum => BitOperations.PopCount(_stored) >= quorum;

    private ulong Silent => _targets & ~(_stored | _refused);

    public void Start()
    {
        (_startMicros, _relay) = (port.Host.NowMicros, pace.NextRelay());
        _targets = pace.NextTargets(mayOmit: port.Replicas - quorum);
        if (_relay is { } relay)
        {
            whole.Header.Targets = _targets;
            whole.SignAsWriter(port.Keys, port.Replicas);
            port.Send(relay, whole);
        }
        else
        {
            Send(fragments, _targets);
        }
        port.Host.After(pace.TimeoutMicros, () => OnTimeout(attempts: 1));
    }

    public void OnAnswer(int replica, ChunkTag tag)
    {
        bool hadQuorum = HasQuorum;
        if (tag == ChunkTag.Stored)
        {
            _stored |= ChunkPort.BitOf(replica);
        }
        else
        {
            _refused |= ChunkPort.BitOf(replica);
        }
        if (HasQuorum && !hadQuorum)
        {
            // Wait as long again for the other receipts, so that a slower replica does not fall behind. A faulty
            // replica can at worst double the time.
            long tookMicros = port.Host.NowMicros - _startMicros;
            pace.OnQuorum(_number, tookMicros);
            if (_relay is { } relay)
            {
                pace.Relays.OnAnswer(relay, tookMicros);
            }
            port.Host.After(tookMicros + GraceMicros, End);
        }
        ulong awaited = Silent & ~pace.Absent;
        bool isHopeless = _refused != 0 && BitOperations.PopCount(_stored | awaited) < quorum;
        if (HasQuorum ? awaited == 0 : isHopeless)
        {
            End();
        }
    }

    private void Send(ChunkMessage[] messages, ulong targets)
    {
        foreach (ChunkMessage message in messages)
        {
            message.Header.Targets = 0;
            message.SignAsWriter(port.Keys, port.Replicas);
        }
        port.SendFragments(targets, messages);
    }

    private void OnTimeout(int attempts)
    {
        if (_hasEnded || HasQuorum)
        {
            return;
        }
        if (attempts == MaxAttempts)
        {
            pace.GiveUp();
        }
        if (pace.IsGivenUp(_number))
        {
            End();
            return;
        }
        if (!pace.MayRepeat(_number))
        {
            port.Host.After(pace.TimeoutMicros, () => OnTimeout(attempts));
            return;
        }
        if (_relay is { } relay)
        {
            pace.Relays.OnLate(relay);
            _relay = null;
        }
        // Send copies: the keys may have changed, and the transport may still hold the originals, whose MACs must not
        // change.
        ChunkMessage[] copies = [.. fragments.Select(one => new ChunkMessage(PooledMessage.CopyOf(one.Pooled.Bytes)))];
        _targets = port.All;
        Send(copies, Silent);
        Array.ForEach(copies, copy => copy.Release());
        port.Host.After(pace.TimeoutMicros << attempts, () => OnTimeout(attempts + 1));
    }

    private void End()
    {
        if (_hasEnded)
        {
            return;
        }
        _hasEnded = true;
        pace.OnEnded(_number, Silent);
        whole.Release();
        Array.ForEach(fragments, fragment => fragment.Release());
        ended(HasQuorum);
    }
}
