using BfsCore;
using BfsCore.Crypto;
using BfsCore.Messages;
using BfsCore.Model.Configuration;
using BfsCore.Net.Datagrams;
using BfsDrive.Chunks;
using BfsDrive.Chunks.Fragments;
using BfsDrive.Chunks.Reading;
using Microsoft.Extensions.Logging;

namespace BfsReplica.ChunkStore;

/// <summary>How complete a replica's chunk store is. Sizes count the chunks' content, not their fragments.</summary>
/// <param name="IsKnown">The store has been compared with all of the present state.</param>
/// <param name="MissingBytes">
/// The size of the chunks whose fragments this replica lacks, including the lost chunks.
/// </param>
/// <param name="LagMicros">
/// The replica has the fragments of all chunks that were attached longer ago than this, except for lost chunks.
/// </param>
/// <param name="LostBytes">
/// The size of the chunks that too few other replicas had at the last attempt to repair them.
/// </param>
/// <param name="RepairedBytes">
/// The size of the chunks repaired since the process started. <paramref name="Damaged"/> counts from then too.
/// </param>
/// <param name="Bytes">The size of all attached chunks that the survey has seen so far.</param>
/// <param name="DataFragments">The most fragments that any of these chunks needs to be read.</param>
internal readonly record struct ChunkHealth(bool IsKnown, long MissingBytes, long LagMicros, long LostBytes,
    long RepairedBytes, long Damaged, long Bytes, int DataFragments);

/// <summary>
/// A replica's store of fragments (docs/internals/chunks.md). It runs outside the engine, whose thread only routes its
/// messages and reads the agreed table of slots.
///
/// Invariants:
/// - A fragment is accepted only for a slot that the agreed state has reserved for its writer, or in which that very
///   chunk is attached (<see cref="FragmentIntake"/>).
/// - A receipt is sent only for a fragment that matches its label and has been synced (<see cref="FragmentWriter"/>).
/// - A fragment with a valid label is freed, or replaced by another, only after a saved stable checkpoint has reached
///   <see cref="SlotState.DropNanosOf"/>: this replica's, or on a full disk that of a correct other replica
///   (<see cref="FragmentFiles"/>, <see cref="FragmentEviction"/>).
/// - The index is only a cache: the label on disk is read before any fragment is served or freed.
/// </summary>
internal sealed class ChunkStore : IDisposable
{
    private readonly ChunkPort _port;
    private readonly IAgreedSlots _slots;
    private readonly ChunkDirectory _directory;
    private readonly FragmentIntake _intake;
    private readonly FragmentServer _server;
    private readonly ChunkFetcher _fetcher;
    private readonly SlotSurvey _survey;
    private readonly FragmentRepair _repair;
    private readonly FragmentEviction _eviction;
    private readonly FragmentWriter _writer;
    private readonly ILogger _logger;

    /// <param name="table">Used only to subscribe to changes. All reads go through <paramref name="slots"/>.</param>
    public ChunkStore(ClusterConfig config, IChunkHost host, IPeerKeys keys, IAgreedSlots slots, IChunkTable table,
        ChunkDirectory directory, Func<long> freeBytes, ILogger logger)
    {
        (_port, _slots, _directory) = (new ChunkPort(host, keys, config.N), slots, directory);
        var files = new FragmentFiles(_directory, config.N);
        var index = new FragmentIndex(_directory);
        var writer = new FragmentWriter(_port, slots, files, index, freeBytes, logger);
        _writer = writer;
        _logger = logger;
        int[] families = [.. new[] { 1, (config with { Data = DataLayout.Coded }).DataFragments }.Distinct()];
        _survey = new SlotSurvey(host, slots, files, index, new IndexCheck(files, index, keys.Self), writer, families);
        _eviction = new FragmentEviction(_port, slots, files, index, writer, config.Quorums.Weak, families);
        _fetcher = new ChunkFetcher(_port, replica => FalseAnswer?.Invoke(new ReplicaId(replica)));
        _repair = new FragmentRepair(_port, slots, index, writer, _survey, _fetcher);
        Audit = new FragmentAudit(_port, slots, files, index, writer, _survey, logger);
        Scrubber = new FragmentScrubber(slots, _survey, Audit);
        _intake = new FragmentIntake(_port, slots, writer, new SenderBudget());
        _server = new FragmentServer(_port, slots, files, index, writer, new SenderBudget()) { Lacked = Audit.OnHint };
        table.SlotChanged = writer.Listed = _survey.NoteChange;
        _eviction.Dropped = _survey.NoteChange;
        _survey.Unlisted = Audit.OnUnlisted;
        writer.Failed = _survey.SearchAgain;
        table.Replaced = _survey.NoteAllChanged;
    }

    public FragmentAudit Audit { get; }

    public FragmentScrubber Scrubber { get; }

    /// <summary>Called for each replica whose answer to a repair does not match the chunk's digest.</summary>
    public Action<ReplicaId>? FalseAnswer { get; set; }

    public FragmentSeeds? Seeds { init => _server.Seeds = value; }

    public ChunkHealth Health
    {
        get
        {
            // Slots count from 1. A drive that has never had a chunk needs no survey.
            if (_slots.EndSlot <= 1 && _slots.Read(0, 0) is not null)
            {
                return new ChunkHealth { IsKnown = true };
            }
            (long now, long missing, long lost) = (_port.Host.NowMicros, 0, 0);
            long wholeMicros = Math.Min(now, _survey.ExaminedMicros);
            foreach ((uint group, Shortfall shortfall) in _survey.Shortfalls)
            {
                long lostHere = _repair.LostBytesOf(group);
                (missing, lost) = (missing + shortfall.Bytes, lost + lostHere);
                if (shortfall.Bytes > lostHere)
                {
                    wholeMicros = Math.Min(wholeMicros, shortfall.ChangedMicros);
                }
            }
            return new ChunkHealth(_survey.IsComplete && _slots.NowNanos != 0, missing, now - wholeMicros, lost,
                _repair.RepairedBytes, Audit.Damaged, _survey.Totals.Bytes, _survey.Totals.DataFragments);
        }
    }

    /// <returns>False if the message is for the engine.</returns>
    public bool TryReceive(ReadOnlySpan<byte> bytes)
    {
        if (!ChunkTags.IsOfChunks(bytes))
        {
            return false;
        }
        PooledMessage copy = PooledMessage.CopyOf(bytes);
        Receive(copy);
        copy.Release();
        return true;
    }

    /// <summary>
    /// Handles a message that has a <see cref="ChunkTag"/>. The rest of it may be malformed or hostile.
    /// </summary>
    public void Receive(PooledMessage pooled)
    {
        var message = new ChunkMessage(pooled);
        if (!message.IsAuthentic(_port.Keys, _port.Replicas))
        {
            return;
        }
        switch (message.Header.Tag)
        {
            case ChunkTag.Store:
                Scrubber.UserMessages++;
                _intake.OnStore(message);
                break;
            case ChunkTag.Fetch:
                Scrubber.UserMessages++;
                _server.OnFetch(message.Header);
                break;
            case ChunkTag.Fragment or ChunkTag.Missing:
                _fetcher.OnAnswer(message);
                break;
            case ChunkTag.Check:
                Audit.OnHint(message.Header);
                break;
            case ChunkTag.Started when message.Header.Sender < _port.Replicas:
                _repair.OnPeerStarted();
                break;
            case ChunkTag.AskDead when message.Header.Sender < _port.Replicas:
                if (DeadQuestion.Read(message, _port.Replicas) is { } question)
                {
                    _port.Send(message.Header.Sender, question.AnswerFrom(_slots));
                }
                break;
            case ChunkTag.Dead when message.Header.Sender < _port.Replicas:
                _eviction.OnAnswer(message.Header);
                break;
        }
    }

    public void OnSecond()
    {
        if (_directory.CloseRemoved())
        {
            _logger.LogWarning("files in chunks/ were removed; their fragments are rebuilt from the other replicas");
            _writer.NoteLoss();
            _survey.SearchAllAgain();
        }
        _survey.OnSecond();
        _repair.OnSecond();
        _eviction.OnSecond();
    }

    /// <summary>Call only after the host has stopped running background work.</summary>
    public void Dispose() => _directory.Dispose();
}
