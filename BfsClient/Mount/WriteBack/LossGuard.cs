using BfsClient.Mount.Async;
using BfsClient.Mount.Rpc;
using BfsCore.FileProtocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>
/// Keeps a lost mutation from costing more than itself (docs/internals/client-cache.md, "Late changes"). A program that
/// was told that its copy exists may remove the original at any later time. So a loss makes the mount read-only until a
/// user accepts it, and what the mount has taken by then may add to the drive, but not destroy.
/// </summary>
internal sealed class LossGuard
{
    // Files whose content lacks a mutation.
    private readonly HashSet<FileHandle> _incomplete = [];
    private long _losses;
    private long _acceptedLosses;
    private long _lossesAtRollback;
    private bool _isEvicted;

    /// <summary>Posted when the mount becomes read-only.</summary>
    public EventQueue<Unit> Stops { get; } = new();

    public bool IsReadOnly => _acceptedLosses != _losses;

    /// <summary>Whether a new mutation fails with EROFS.</summary>
    public bool Refuses(Mutation mutation) =>
        // The write buffer has acknowledged its data earlier, and an orphan has no name to lose.
        IsReadOnly && mutation is not WriteMutation && mutation.Op != FileOp.ReleaseOrphan;

    /// <summary>Records whether a mutation destroys anything, and which losses its program may know of.</summary>
    /// <param name="file">The last known attributes of its file; default if there are none.</param>
    public void Begin(Mutation mutation, in FileAttributes file)
    {
        mutation.IsDestructive = Destroys(mutation, file.Handle == mutation.File ? file.SizeBytes : ulong.MaxValue);
        mutation.AcceptedLosses = _acceptedLosses;
    }

    /// <summary>Whether a mutation must not be sent, because it may rely on a lost one.</summary>
    public bool Blocks(Mutation mutation) => mutation.AcceptedLosses != _losses
        && (mutation.IsDestructive || (ChangesFile(mutation) && _incomplete.Contains(mutation.File)));

    /// <summary>Whether the loss of a mutation would make the mount read-only now.</summary>
    public bool WouldStop(Mutation mutation) => !IsReadOnly && NeedsUser(mutation);

    /// <summary>An acknowledged mutation has not taken effect.</summary>
    public void NoteLoss(Mutation mutation)
    {
        if (mutation.AcceptedLosses == _losses)
        {
            // The mutations that followed earlier losses all have their results.
            _incomplete.Clear();
        }
        if (ChangesFile(mutation))
        {
            _incomplete.Add(mutation.File);
        }
        if (!NeedsUser(mutation))
        {
            CountWithoutStopping();
            return;
        }
        bool stops = !IsReadOnly;
        _losses++;
        if (stops)
        {
            Stops.Post(default);
        }
    }

    /// <summary>A power failure has undone mutations, on which those that still wait may rely.</summary>
    public void NoteRollback()
    {
        CountWithoutStopping();
        _lossesAtRollback = _losses;
    }

    /// <summary>Every call fails with EIO from now on, and no user can resume the mount.</summary>
    public void NoteEviction() => _isEvicted = true;

    /// <summary>A user knows of the losses so far. Mutations that have begun stay blocked.</summary>
    public void Accept() => _acceptedLosses = _losses;

    /// <summary>A power failure hits every mount, and the drive must continue without an operator.</summary>
    private bool NeedsUser(Mutation lost) => lost.AcceptedLosses >= _lossesAtRollback && !_isEvicted;

    private void CountWithoutStopping()
    {
        if (!IsReadOnly)
        {
            _acceptedLosses++;
        }
        _losses++;
    }

    private static bool ChangesFile(Mutation mutation) => mutation is WriteMutation or SetAttrMutation or BlockMutation;

    private static bool Destroys(Mutation mutation, ulong sizeBytes) => mutation switch
    {
        RemoveMutation or RenameMutation => true,
        SetAttrMutation { Reshapes: true } set => set.Attributes.SizeBytes < sizeBytes,
        WriteMutation write => write.Bundle.Overwrites(sizeBytes),
        OpaqueMutation { Reshapes: true } or BlockMutation => sizeBytes > 0,
        _ => false,
    };
}
