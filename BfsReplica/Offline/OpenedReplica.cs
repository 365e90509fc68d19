using BfsCore.Engine.ReplicatedState;
using BfsCore.Replication;
using BfsCore.State;
using BfsCore.Storage.Image;
using BfsReplica.FileService.Diagnostics.Tables;

namespace BfsReplica.Offline;

/// <summary>
/// A replica's files, or a copy of them if it runs. The directory may hold anything, and is never written.
/// </summary>
internal sealed class OpenedReplica : IDisposable
{
    public const string Rebuilding =
        "being rebuilt from the other replicas, so its image is a mix of old and new pages, and of no checkpoint";

    private const int PageBytes = PagedState.PageBytes;

    private readonly OfflineOptions _options;
    private readonly Progress _progress;
    private readonly Workspace _workspace;
    private readonly ReplicaFiles _files;

    /// <summary>Null if the replica is running and being rebuilt: its files change too fast for a copy.</summary>
    private readonly SavedImage? _saved;

    /// <exception cref="IOException">Nothing can be read from the directory.</exception>
    public OpenedReplica(OfflineOptions options, Progress progress)
    {
        (_options, _progress, _workspace) = (options, progress, new Workspace(options.Scratch));
        _files = ReplicaFiles.Open(options.Directory);
        try
        {
            while (!IsRunning && _files.IsInUse)
            {
                if (StateMeta.Decode(_files.Meta) is { IsPartial: true })
                {
                    IsRunning = true;
                    return;
                }
                using ReplicaFiles live = _files;
                using var tables = new Workspace(options.Scratch);
                _files = new ReplicaFiles();
                IsRunning = new LiveCopy(options.Directory, live, _files, options.Scratch, tables, progress).TryMake();
                if (!IsRunning)
                {
                    _files.Dispose();
                    _files = ReplicaFiles.Open(options.Directory);
                }
            }
            _saved = new SavedImage(_files, Findings, _workspace);
        }
        catch
        {
            Dispose();
            throw;
        }
    }

    public List<Finding> Findings { get; } = [];

    public bool IsRunning { get; }

    /// <summary>A state transfer has replaced part of the image, so it is of no checkpoint.</summary>
    public bool IsRebuilding => _saved is null or { Meta.IsPartial: true };

    /// <summary>Reads the log and hashes the image. Call it once, and not while a rebuild runs.</summary>
    public (VerifiedImage Image, SavedLog Log, Settings Settings) Verify()
    {
        SavedImage saved = _saved!;
        _progress.Begin("reading the vote log");
        // The log does not lead on from a partial image, and the transfer may have overwritten its bulk data.
        var log = new SavedLog(_files, IsRunning, IsRebuilding ? [] : Findings,
            saved.KnowsCheckpoint ? saved.Meta.Checkpoint : null);
        var settings = Settings.Find(_options.Directory, _options.Cluster, saved, log);
        saved.SetFoundingPages(Replica.StateBytes(settings.Config) / PageBytes);
        saved.FindStrays(log.PlacedPages, superblock: ReplyTable.SizeFor(settings.Config) / PageBytes);
        return (new VerifiedImage(saved, Findings, _workspace, _progress), log, settings);
    }

    public void Dispose()
    {
        _workspace.Dispose();
        _files.Dispose();
    }
}
