using BfsCore.Messages;

namespace BfsCore.Client;

/// <summary>
/// Checks that a client's completed requests form one history. The <see cref="Verifier"/> of a reply names the request
/// that was executed before it, so replies link up to a chain. They arrive out of order: one that does not link is
/// evidence of a loss only when no request that could fill the gap is in flight any more.
/// </summary>
internal sealed class LossDetector
{
    /// <summary>Requests that were executed one after the other, and do not link to the chain yet.</summary>
    /// <param name="Issued">The last request that can have been executed before them.</param>
    private readonly record struct Run(long Before, long After, long Issued);

    private readonly List<Run> _unlinked = [];

    /// <summary>The verifier at the end of the chain.</summary>
    private long _tip;

    /// <summary>Requests after this one are executed by replicas that are known to send verifiers.</summary>
    private long _verifiedAfter = long.MaxValue;

    /// <summary>The serial number of the last ordered request.</summary>
    public long Issued { get; private set; }

    /// <summary>Whether all completed requests are linked.</summary>
    public bool IsSettled => _unlinked.Count == 0;

    /// <returns>The serial number of a new ordered request.</returns>
    public long Issue() => ++Issued;

    /// <summary>Whether all requests are linked that had completed when <see cref="Issued"/> was this.</summary>
    public bool IsSettledThrough(long issued)
    {
        foreach (Run run in _unlinked)
        {
            if (run.Issued <= issued)
            {
                return false;
            }
        }
        return true;
    }

    /// <summary>An ordered request has its reply certificate.</summary>
    public void Completed(long serial, int slot, ulong timestamp, in Digest result, long verifier)
    {
        if (verifier != 0)
        {
            _verifiedAfter = Math.Min(_verifiedAfter, Issued);
            Link(new Run(Verifier.Before(verifier, slot, timestamp, result), verifier, Issued));
        }
        else if (serial > _verifiedAfter)
        {
            // The switch to a version with verifiers was undone too. No verifier is negative: this links to nothing.
            _verifiedAfter = long.MaxValue;
            Link(new Run(-1, 0, Issued));
        }
    }

    /// <summary>Whether requests were undone. The chain then continues from the latest replies.</summary>
    /// <param name="oldestInFlight">The lowest serial number of an ordered request that has not completed.</param>
    public bool FindLoss(long oldestInFlight)
    {
        bool lost = false;
        for (int i = 0; i < _unlinked.Count; i++)
        {
            if (_unlinked[i].Issued < oldestInFlight)
            {
                (lost, _tip) = (true, _unlinked[i].After);
                _unlinked.RemoveAt(i--);
            }
        }
        return lost;
    }

    private void Link(Run run)
    {
        for (int i = _unlinked.Count - 1; i >= 0; i--)
        {
            Run other = _unlinked[i];
            if (other.After == run.Before || run.After == other.Before)
            {
                long issued = Math.Min(run.Issued, other.Issued);
                run = other.After == run.Before
                    ? new Run(other.Before, run.After, issued) : new Run(run.Before, other.After, issued);
                _unlinked.RemoveAt(i);
            }
        }
        if (run.Before == _tip)
        {
            _tip = run.After;
        }
        else
        {
            _unlinked.Add(run);
        }
    }
}
