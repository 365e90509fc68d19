using System.Globalization;
using System.Runtime.InteropServices;
using BfsCore.Hosting;
using BfsCore.Model;
using BfsCore.Platform;
using BfsCore.Storage;
using BfsCore.Storage.Image;
using Microsoft.Win32.SafeHandles;

namespace BfsCore.Supervisor;

/// <summary>A state in evidence/.</summary>
/// <param name="Checkpoint">Of its image; null if unknown. Its vote log may have later batches.</param>
/// <param name="Written">When the replica last wrote to it, UTC.</param>
/// <param name="Problem">Why it cannot be restored; null if it can.</param>
internal sealed record ArchivedState(string Name, SeqNum? Checkpoint, DateTime Written, string? Problem);

/// <summary>
/// The states of one replica that were set aside, each in a directory evidence/state-TIME. Nothing here deletes one.
/// A state takes its chunk store along, because a replica drops the fragments that its present state does not name.
/// The replica must not run meanwhile.
/// </summary>
[SupportedOSPlatform("linux")]
internal sealed class StateArchive(ClusterDirectory directory, ReplicaId id)
{
    private const string Prefix = "state-";
    private const int CopyBytes = 1 << 20;

    private readonly string _home = directory.Replica(id);
    private readonly string _evidence = directory.Evidence(id);

    /// <summary>In the order of their names.</summary>
    public IReadOnlyList<ArchivedState> List(ClusterConfig config) => Directory.Exists(_evidence)
        ? [.. Directory.GetDirectories(_evidence, Prefix + "*").Order().Select(path => Describe(path, config))] : [];

    /// <summary>Moves image, vote log, chunks and stable store away: the replica is then blank.</summary>
    /// <param name="leavesChunks">The drive needs them.</param>
    /// <returns>Their new directory; null if there were none.</returns>
    public string? SetAside(bool leavesChunks = false) => SetAside(
        [.. new StateFiles(_home).Paths, .. new[] { directory.StableStore(id) }.Where(File.Exists)], leavesChunks);

    /// <summary>
    /// Sets the present image, vote log and chunks aside, and puts a copy of archived ones in their place. It is a copy
    /// because a replica replaces its state if a quorum has another. The stable store stays: its view and counters must
    /// never go back. If this is interrupted, it can be repeated.
    /// </summary>
    /// <param name="onProgress">Called with the bytes copied so far.</param>
    /// <returns>Where the present state is now; null if there was none.</returns>
    /// <exception cref="IOException">The copy does not fit; the present state is then untouched.</exception>
    public string? Restore(ArchivedState state, Action<long> onProgress)
    {
        BfsAssert.That(state.Problem is null);
        string staging = Path.Combine(_home, "restoring");
        if (Directory.Exists(staging))
        {
            // Copies that an interrupted restore left.
            Directory.Delete(staging, recursive: true);
        }
        Directory.CreateDirectory(staging, File.GetUnixFileMode(_home));
        try
        {
            long copied = 0;
            CopyState(Path.Combine(_evidence, state.Name), staging, bytes => onProgress(copied += bytes));
            // Before the old log is in place: it lacks every vote that the replica has cast since.
            DurableFile.Replace(directory.RestoredMark(id), []);
            string? aside = SetAside(new StateFiles(_home).Paths, leavesChunks: false);
            Move(new StateFiles(staging).Paths, _home);
            // Last, so that they are never beside a replica without a state.
            MoveChunks(staging, _home);
            // The recovery that set the state aside would compare it with replicas that may have lost theirs.
            File.Delete(directory.RecoveryMark(id));
            DurableFile.SyncDirectory(_home);
            return aside;
        }
        finally
        {
            Directory.Delete(staging, recursive: true);
        }
    }

    private static ArchivedState Describe(string path, ClusterConfig config)
    {
        var files = new StateFiles(path);
        bool isPartial = files.IsPartial;
        string? problem = files switch
        {
            { Paths: [] } => $"{path} has neither an image nor a vote log",
            { ImageIsTooLong: true } => $"state.image in {path} is longer than state.meta says",
            _ when isPartial => "the replica was being rebuilt, so its image is a mix of old and new pages",
            _ => files.FirstMismatch(config),
        };
        return new ArchivedState(Path.GetFileName(path), isPartial ? null : files.Checkpoint,
            files.Paths.DefaultIfEmpty(path).Max(File.GetLastWriteTimeUtc), problem);
    }

    private string? SetAside(string[] files, bool leavesChunks)
    {
        if (files.Length == 0 && !Path.Exists(ChunksIn(_home)))
        {
            return null;
        }
        string first = Path.Combine(_evidence,
            Prefix + DateTime.UtcNow.ToString("yyyyMMdd-HHmmss", CultureInfo.InvariantCulture));
        string aside = first;
        for (int number = 2; Path.Exists(aside); number++)
        {
            aside = $"{first}-{number}";
        }
        Directory.CreateDirectory(aside);
        DurableFile.SyncDirectory(_evidence);
        DurableFile.SyncDirectory(_home);
        if (!leavesChunks)
        {
            // First, so that an interruption does not leave them to a blank replica.
            MoveChunks(_home, aside);
        }
        Move(files, aside);
        DurableFile.SyncDirectory(_home);
        return aside;
    }

    private static void Move(string[] files, string target)
    {
        Array.ForEach(files, file => File.Move(file, Path.Combine(target, Path.GetFileName(file))));
        DurableFile.SyncDirectory(target);
    }

    private static string ChunksIn(string directory) => Path.Combine(directory, StateFiles.ChunksName);

    private static void MoveChunks(string source, string target)
    {
        if (Path.Exists(ChunksIn(source)))
        {
            Directory.Move(ChunksIn(source), ChunksIn(target));
            DurableFile.SyncDirectory(target);
            DurableFile.SyncDirectory(source);
        }
    }

    private void CopyState(string source, string target, Action<int> onCopied)
    {
        Copy(new StateFiles(source).Paths, target);
        // A state without chunks may have left them to the replica.
        string chunks = ChunksIn(Directory.Exists(ChunksIn(source)) ? source : _home);
        if (Directory.Exists(chunks))
        {
            Directory.CreateDirectory(ChunksIn(target), File.GetUnixFileMode(chunks));
            Copy(Directory.GetFiles(chunks), ChunksIn(target));
            DurableFile.SyncDirectory(ChunksIn(target));
        }

        void Copy(string[] files, string to) =>
            Array.ForEach(files, file => CopySparse(file, Path.Combine(to, Path.GetFileName(file)), onCopied));
    }

    /// <summary>An image has the size of the drive, and is mostly holes. A file of fragments has holes too.</summary>
    private static void CopySparse(string source, string target, Action<int> onCopied)
    {
        using SafeFileHandle from = File.OpenHandle(source);
        using SafeFileHandle to = File.OpenHandle(target, FileMode.CreateNew, FileAccess.Write);
        File.SetUnixFileMode(to, File.GetUnixFileMode(from));
        RandomAccess.SetLength(to, RandomAccess.GetLength(from));
        byte[] buffer = new byte[CopyBytes];
        for (long at = 0, end = 0; (at = LibC.Seek(from, at, LibC.SeekData)) >= 0;)
        {
            // The search for a hole walks all extents before it, so it is not repeated for each piece.
            if (at >= end)
            {
                end = LibC.Seek(from, at, LibC.SeekHole);
            }
            int length = end > at
                ? RandomAccess.Read(from, buffer.AsSpan(0, (int)Math.Min(CopyBytes, end - at)), at)
                : throw LibC.Error("lseek in " + source);
            RandomAccess.Write(to, buffer.AsSpan(0, length), at);
            at += length;
            onCopied(length);
        }
        if (Marshal.GetLastPInvokeError() != LibC.Enxio)
        {
            throw LibC.Error("lseek in " + source);
        }
        DurableFile.FlushContent(to, target);
    }
}
