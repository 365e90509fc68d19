using BfsCore.Engine.Core;
using BfsCore.Hosting.Storage;

namespace BfsCore.Storage.Log;

/// <summary>
/// Earlier builds rotated the vote log at a start even if its replay had diverged. The new generation then begins above
/// the image, and the batches in between are only in the generation before it.
/// </summary>
internal static class VoteLogRepair
{
    /// <summary>
    /// Appends such a generation to the previous one, which becomes the log again. A crash loses nothing: the next
    /// start repeats the repair.
    /// </summary>
    /// <param name="image">The checkpoint that the image holds.</param>
    /// <returns>Whether the log needed the repair.</returns>
    /// <exception cref="StateFileException">The repair failed.</exception>
    public static bool Rejoin(IStorageSystem system, string directory, SeqNum image)
    {
        if (FindStart(system, directory, 0) is not { } a || FindStart(system, directory, 1) is not { } b)
        {
            return false;
        }
        (Start older, Start newer) = a.Generation < b.Generation ? (a, b) : (b, a);
        // A base with a digest is valid above the image: the replica had the state, but no space to save it.
        if (newer.Generation != older.Generation + 1 || older.Seq > image || newer.Seq <= image || newer.HasDigest)
        {
            return false;
        }
        try
        {
            return TryAppend(system, newer.Path, older.Path);
        }
        catch (IOException e)
        {
            throw new StateFileException($"cannot repair the vote log in {directory}: {e.Message}", e);
        }
    }

    private static bool TryAppend(IStorageSystem system, string from, string to)
    {
        using (VoteLogPart newer = VoteLogPart.Open(system, from, 0), older = VoteLogPart.Open(system, to, 0))
        {
            newer.FindEnd();
            older.FindEnd();
            if (newer.IsTorn || newer.IsDamaged || older.IsTorn || older.IsDamaged)
            {
                return false;
            }
            newer.Read((_, record) =>
            {
                record.CopyTo(older.Reserve(record.Length));
                older.Append();
            });
            // Whether the tail may be lost depends on the last writer's boot.
            older.Adopt(newer.Header.Boot);
            if (newer.Header.IsClean)
            {
                older.MarkClean();
            }
            older.Sync();
        }
        using IStorageFile replaced = system.Open(from, OpenMode.UpdatePrivate);
        default(VoteLogHeader).Write(replaced);
        replaced.Sync();
        return true;
    }

    /// <returns>Null if the file holds no generation, or cannot be read: opening the log deals with both.</returns>
    private static Start? FindStart(IStorageSystem system, string directory, int part)
    {
        string path = Path.Combine(directory, $"votes.{part}");
        try
        {
            using IStorageFile file = system.Open(path, OpenMode.Read);
            ulong generation = VoteLogHeader.Read(file).Generation;
            var records = new VoteLogReader(file, VoteLogPosition.First(generation), file.Length);
            return generation > 0 && records.MoveNext() && VoteRecord.TryParse(records.Current, out VoteRecord first)
                && first.Kind == VoteRecordKind.Base
                ? new Start(path, generation, first.Seq, !first.Digest.IsZero) : null;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }

    /// <summary>The checkpoint that a generation begins with.</summary>
    private sealed record Start(string Path, ulong Generation, SeqNum Seq, bool HasDigest);
}
