using BfsDrive.Chunks.Fragments;

namespace BfsReplica.ChunkStore;

/// <summary>
/// Frees dead fragments when the disk is full. The survey cannot do that: it must wait for a save, which needs the
/// space. Eviction walks through the store, even while the state is not whole, and asks the other replicas.
///
/// Invariant: a fragment is dropped only if f+1 other replicas would drop it. One of them is correct, and so has saved
/// the checkpoint that the rule requires (docs/internals/chunks.md, "Dropping").
/// </summary>
/// <param name="witnesses">f+1: the number of replicas among which one is certainly correct.</param>
/// <param name="families">The numbers of data fragments that this cluster's chunks can have.</param>
internal sealed class FragmentEviction(ChunkPort port, IAgreedSlots slots, FragmentFiles files, FragmentIndex index,
    FragmentWriter writer, int witnesses, int[] families)
{
    private const long AnswerMicros = 1_000_000;

    /// <summary>
    /// The least pause between two passes. A pass that took longer is followed by a pause of its own length.
    /// </summary>
    private const long PauseMicros = 3_000_000;

    /// <summary>Null between passes.</summary>
    private long? _passBeganMicros;
    private long _nextPassMicros;
    private Poll? _poll;

    /// <summary>The replicas that have let a poll of this pass time out, and not answered since.</summary>
    private ulong _silent;

    /// <summary>Called for each slot that was emptied.</summary>
    public Action<uint>? Dropped { get; set; }

    private ulong Others => port.All & ~ChunkPort.BitOf(port.Keys.Self);

    public void OnSecond()
    {
        if (_passBeganMicros is null && slots.LacksSpace && port.Host.NowMicros >= _nextPassMicros)
        {
            _passBeganMicros = port.Host.NowMicros;
            _silent = 0;
            Continue(new Place(Family: 0, FirstSlot: 0));
        }
    }

    /// <param name="answer">An authentic DEAD of a replica.</param>
    public void OnAnswer(in ChunkHeader answer)
    {
        _silent &= ~ChunkPort.BitOf(answer.Sender);
        if (_poll is not { } poll || answer.Slot != poll.Question.FirstSlot || answer.Digest != poll.Question.Digest)
        {
            return;
        }
        poll.Answers[answer.Sender] = answer.Targets;
        int awaited = port.In(Others & ~_silent & ~poll.Answered).Count();
        if (poll.Asked.All(i => poll.VotesFor(i) >= witnesses || poll.VotesFor(i) + awaited < witnesses))
        {
            End(poll);
        }
    }

    private void Continue(Place place)
    {
        if (place.Family == families.Length || !slots.LacksSpace)
        {
            long now = port.Host.NowMicros;
            _nextPassMicros = now + Math.Max(PauseMicros, now - _passBeganMicros!.Value);
            _passBeganMicros = null;
            return;
        }
        long[]? reservations = null;
        writer.Run(() => reservations = ReadReservations(place), _ =>
        {
            if (reservations is null)
            {
                Continue(new Place(place.Family + 1, FirstSlot: 0));
            }
            else if (reservations.ContainsAnyExcept(0))
            {
                Ask(new Poll(place, new DeadQuestion(place.FirstSlot, reservations)));
            }
            else
            {
                Continue(place.Next);
            }
        });
    }

    /// <summary>Runs on a worker thread.</summary>
    /// <returns>Null beyond the last fragment.</returns>
    private long[]? ReadReservations(Place place)
    {
        int dataFragments = families[place.Family];
        uint first = place.FirstSlot;
        if (first >= index.EndSlot(dataFragments) && files.EndFrom(first, dataFragments) == first)
        {
            return null;
        }
        long[] reservations = [.. index.Read(dataFragments, first, DeadQuestion.Slots).Select(e => e.ReservedNanos)];
        // A full disk may have kept fragments out of the index.
        for (int i = Array.IndexOf(reservations, 0); i >= 0; i = Array.IndexOf(reservations, 0, i + 1))
        {
            if (files.NextOccupied(first + (uint)i, dataFragments) is not { } slot
                || slot - first >= DeadQuestion.Slots)
            {
                break;
            }
            i = (int)(slot - first);
            reservations[i] = files.ReservedNanosIn(slot, dataFragments);
        }
        return reservations;
    }

    private void Ask(Poll poll)
    {
        _poll = poll;
        foreach (int replica in port.In(Others))
        {
            ChunkMessage message = poll.Question.ToMessage(port.Replicas);
            port.Send(replica, message);
            message.Release();
        }
        port.Host.After(AnswerMicros, () => OnTimeout(poll));
    }

    private void OnTimeout(Poll poll)
    {
        if (ReferenceEquals(_poll, poll))
        {
            _silent = Others & ~poll.Answered;
            End(poll);
        }
    }

    private void End(Poll poll)
    {
        _poll = null;
        int dataFragments = families[poll.Place.Family];
        (uint Slot, long ReservedNanos)[] dead = [.. poll.Asked.Where(i => poll.VotesFor(i) >= witnesses)
            .Select(i => (poll.Place.FirstSlot + (uint)i, poll.Question.ReservedNanos[i]))];
        writer.Run(() => Drop(dead, dataFragments), _ =>
        {
            Array.ForEach(dead, fragment => Dropped?.Invoke(fragment.Slot));
            Continue(poll.Place.Next);
        });
    }

    /// <summary>
    /// Runs on a worker thread. Unlists the fragments before it drops them: this replica's state may still name one,
    /// and a listed fragment that is gone would look like damage. Writing the index may fail until the drop has freed
    /// space, so the unlisting is repeated afterwards.
    /// </summary>
    private void Drop((uint Slot, long ReservedNanos)[] dead, int dataFragments)
    {
        try
        {
            Array.ForEach(dead, Unlist);
        }
        catch (IOException)
        {
            // Repeated below.
        }
        bool[] isDropped = [.. dead.Select(one => files.DropDead(one.Slot, dataFragments, one.ReservedNanos))];
        foreach ((int i, (uint Slot, long ReservedNanos) fragment) in dead.Index())
        {
            Unlist(fragment);
            if (isDropped[i])
            {
                index.Replace(dataFragments, fragment.Slot, IndexEntry.Unverified, default);
            }
        }

        void Unlist((uint Slot, long ReservedNanos) fragment)
        {
            IndexEntry entry = index.Read(dataFragments, fragment.Slot, 1)[0];
            if (entry.ReservedNanos == fragment.ReservedNanos)
            {
                index.Replace(dataFragments, fragment.Slot, entry, IndexEntry.Unverified);
            }
        }
    }

    /// <param name="Family">An index into the array of families.</param>
    private readonly record struct Place(int Family, uint FirstSlot)
    {
        public Place Next => this with { FirstSlot = FirstSlot + DeadQuestion.Slots };
    }

    private sealed record Poll(Place Place, DeadQuestion Question)
    {
        /// <summary>Each replica's answer: a bit for each slot whose fragment it would drop.</summary>
        public Dictionary<int, ulong> Answers { get; } = [];

        /// <summary>A bit for each replica that has answered.</summary>
        public ulong Answered => Answers.Keys.Aggregate(0UL, (bits, replica) => bits | ChunkPort.BitOf(replica));

        /// <summary>The slots that have fragments, as offsets from the first slot.</summary>
        public IEnumerable<int> Asked =>
            Enumerable.Range(0, DeadQuestion.Slots).Where(i => Question.ReservedNanos[i] != 0);

        public int VotesFor(int i) => Answers.Values.Count(dead => ((dead >> i) & 1) != 0);
    }
}
