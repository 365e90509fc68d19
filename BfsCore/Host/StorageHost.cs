using BfsCore.Engine.ReplicatedState;
using BfsCore.Hosting;
using BfsCore.Hosting.Storage;
using BfsCore.Replication;
using BfsCore.State;
using BfsCore.Storage;
using BfsCore.Storage.Image;
using BfsCore.Storage.Log;
using Microsoft.Extensions.Logging;

namespace BfsCore.Host;

/// <summary>Where a server's files are, and how they are opened.</summary>
/// <param name="FreeBytes">The replica's share of the free disk space; may throw <see cref="IOException"/>.</param>
/// <param name="SaveAfterBytes">The state is saved when this much has changed, or sooner if space is short.</param>
internal sealed record StorageHost(IStorageSystem System, string Directory, Func<long> FreeBytes,
    long SaveAfterBytes = StateFile.LargeBytes)
{
    /// <summary>What the image takes of the disk; null if that is unknown.</summary>
    public Func<long?> ImageBytes { get; init; } = () => null;

    /// <summary>What the chunk store takes of the disk.</summary>
    public Func<long> ChunkBytes { get; init; } = () => 0;

    /// <summary>Is told in words, every few seconds, that a long start advances.</summary>
    public Action<string>? OnProgress { get; init; }

    /// <summary>The replica's directory on this machine.</summary>
    public static StorageHost Of(ClusterDirectory directory, ClusterConfig config, ReplicaId id) =>
        new(SystemStorage.Instance, directory.Replica(id), () => new HostSpace(directory, config, id).FreeBytes)
        {
            ImageBytes = () => new StateFiles(directory.Replica(id)).ImageBytes,
            ChunkBytes = () => OperatingSystem.IsLinux() ? new StateFiles(directory.Replica(id)).ChunkBytes : 0,
        };

    public StateFile OpenState(ClusterConfig config, ILogger logger) =>
        StateFile.Open(System, Directory, Replica.StateBytes(config),
            new StateFileOptions(config.Identity(), ReplyTable.SizeFor(config), OnProgress: ProgressLogger(logger)));

    /// <param name="image">The checkpoint that the image holds.</param>
    /// <param name="post">Runs an action on the server's thread, from any thread.</param>
    public VoteLogFile OpenVotes(ClusterConfig config, SeqNum image, ILogger logger, Action<Action> post)
    {
        if (VoteLogRepair.Rejoin(System, Directory, image))
        {
            logger.LogWarning("the vote log began above the image; the batches in between were in its other file");
        }
        VoteLogFile votes = VoteLogFile.Open(System, Directory);
        try
        {
            votes.MakeRoomForStart();
        }
        catch
        {
            votes.Dispose();
            throw;
        }
        votes.Durability = config.Durability;
        votes.SyncEnded = () => post(() => { });
        votes.SyncFailed = failure => post(() => throw new IOException(
            $"{failure.Message}; this replica exits, because it cannot log its votes: check the disk"));
        if (!votes.IsWrittenInPlace)
        {
            logger.LogWarning("cannot copy the vote log to files that btrfs writes in place, so that this replica "
                + "ends if the disk fills up: make room, and start it again");
        }
        return votes;
    }

    /// <summary>Logs progress: an operator may be waiting for a large drive.</summary>
    private Action<long> ProgressLogger(ILogger logger)
    {
        const long IntervalMillis = 5_000;
        long next = System.NowMillis + IntervalMillis;
        return pages =>
        {
            if (System.NowMillis >= next)
            {
                next = System.NowMillis + IntervalMillis;
                string text = FormattableString.Invariant(
                    $"computing the digests of the state: {pages * PagedState.PageBytes >> 20} MB so far");
                logger.LogInformation("{Text}", text);
                OnProgress?.Invoke(text);
            }
        };
    }
}
