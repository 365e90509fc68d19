using BfsClient.Async;
using BfsClient.Rpc;
using BfsCore.FileProtocol;

namespace BfsClient.WriteBack;

/// <summary>
/// Keeps a lost mutation from costing more than itself (docs/client-cache.md, "Late changes"). A program that was told
/// that its copy exists goes on to remove the original, so what follows a loss may add to the drive, but not destroy.
/// </summary>
/// <param name="after">Runs an action after a delay.</param>
internal sealed class LossGuard(Action<TimeSpan, Action> after)
{
    /// <summary>Programs that were blocked in a lookup send their removals only after the loss is known.</summary>
    public static readonly TimeSpan HoldTime = TimeSpan.FromSeconds(10);

    // Files whose content lacks a mutation, and those of them that were to be truncated.
    private readonly HashSet<FileHandle> _incomplete = [];
    private readonly HashSet<FileHandle> _untruncated = [];

    // Files whose own change the replicas have refused. Their programs may write them again at once.
    private readonly HashSet<FileHandle> _refused = [];
    private long _losses;
    private long _lossesAtRollback;
    private int _recentLosses;

    /// <summary>Posted when new removals and overwrites begin to be refused.</summary>
    public EventQueue<Unit> Holds { get; } = new();

    /// <summary>Records what a mutation may destroy, and which losses precede it.</summary>
    /// <param name="file">The last known attributes of its file; default if there are none.</param>
    public void Begin(Mutation mutation, in FileAttributes file)
    {
        mutation.Harm = HarmOf(mutation, file.Handle == mutation.File ? file.SizeBytes : ulong.MaxValue);
        mutation.KnownLosses = _losses;
    }

    /// <summary>Whether a mutation must not be sent.</summary>
    public bool Blocks(Mutation mutation)
    {
        bool changesFile = mutation is WriteMutation or SetAttrMutation;
        if (mutation.KnownLosses != _losses
            && (mutation.Harm != Harm.None || (changesFile && _incomplete.Contains(mutation.File))))
        {
            return true;
        }
        return _recentLosses > 0 && mutation.Harm switch
        {
            Harm.Removal => true,
            Harm.Overwrite => !_refused.Contains(mutation.File) || _untruncated.Contains(mutation.File),
            // Data that was meant for an emptied file would be added to its former content.
            _ => changesFile && _untruncated.Contains(mutation.File),
        };
    }

    /// <summary>An acknowledged mutation has not taken effect.</summary>
    public void NoteLoss(Mutation mutation, Errno status)
    {
        if (mutation.KnownLosses == _losses && _recentLosses == 0)
        {
            // The mutations that followed earlier losses all have their results.
            _incomplete.Clear();
            _untruncated.Clear();
            _refused.Clear();
        }
        if (status != Errno.ECANCELED)
        {
            _refused.Add(mutation.File);
        }
        if (mutation is WriteMutation or SetAttrMutation)
        {
            _incomplete.Add(mutation.File);
        }
        if (mutation is SetAttrMutation { Harm: Harm.Removal })
        {
            _untruncated.Add(mutation.File);
        }
        _losses++;
        if (mutation.KnownLosses < _lossesAtRollback)
        {
            // After a power failure, programs must be free to write their files again.
            return;
        }
        _recentLosses++;
        after(HoldTime, () => _recentLosses--);
        if (_recentLosses == 1)
        {
            Holds.Post(default);
        }
    }

    /// <summary>A power failure has undone mutations, on which those that still wait may rely.</summary>
    public void NoteRollback() => _lossesAtRollback = ++_losses;

    private static Harm HarmOf(Mutation mutation, ulong sizeBytes) => mutation switch
    {
        RemoveMutation or RenameMutation => Harm.Removal,
        SetAttrMutation { Reshapes: true } set when set.Attributes.SizeBytes < sizeBytes => Harm.Removal,
        WriteMutation write when write.Bundle.Overwrites(sizeBytes) => Harm.Overwrite,
        OpaqueMutation { Reshapes: true } when sizeBytes > 0 => Harm.Overwrite,
        _ => Harm.None,
    };
}
