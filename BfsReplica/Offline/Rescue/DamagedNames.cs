using System.Security.Cryptography;
using System.Text;
using BfsDrive.Protocol;
using BfsReplica.FileService.Diagnostics.Tables;

namespace BfsReplica.Offline.Rescue;

/// <summary>
/// Calls a damaged file NAME.damaged, so that nobody who extracts the archive takes it for the original. Directories
/// keep their names, because the files in them may be whole.
/// </summary>
internal sealed class DamagedNames
{
    public const string Suffix = ".damaged";

    /// <summary>A name without room for the suffix is cut, and gets the start of its digest.</summary>
    private const int CutNameBytes = 200, DigestBytes = 8;

    private static readonly byte[] s_suffix = Encoding.ASCII.GetBytes(Suffix);

    /// <summary>The drive's own paths that a new one might equal.</summary>
    private readonly HashSet<string> _taken = [];

    /// <summary>Call for every path of the archive, before <see cref="Rename"/>.</summary>
    public void Avoid(byte[] path)
    {
        if (path.AsSpan(NameStart(path)).IndexOf(s_suffix) >= 0)
        {
            _taken.Add(Encoding.Latin1.GetString(path));
        }
    }

    /// <param name="isWhole">Verifies a regular file's content. A header cannot be changed once it is written.</param>
    public IEnumerable<DriveEntry> Rename(IEnumerable<DriveEntry> entries, Func<DriveEntry, bool> isWhole,
        Workspace workspace)
    {
        var damagedInodes = new LargeSet(workspace);
        foreach (DriveEntry entry in entries)
        {
            if (!IsDamaged(entry))
            {
                yield return entry;
                continue;
            }
            damagedInodes.Add(entry.Number);
            yield return entry with
            {
                Path = NewPath(entry.Path),
                LinkTo = entry.LinkTo is { } first ? NewPath(first) : null,
                IsDamaged = true,
            };
        }

        bool IsDamaged(DriveEntry entry) => entry switch
        {
            { Inode.IsDirectory: true } => false,
            { LinkTo: not null } => damagedInodes.Contains(entry.Number),
            _ => entry.IsDamaged || (entry.Inode.IsRegular && !isWhole(entry)),
        };
    }

    private static int NameStart(byte[] path) => Array.LastIndexOf(path, (byte)'/') + 1;

    /// <summary>A stored name that is too long already stays whole, so that it can be decrypted.</summary>
    private static byte[] WithRoomFor(int suffixBytes, byte[] path)
    {
        int start = NameStart(path), length = path.Length - start;
        if (length + suffixBytes <= FileLimits.MaxNameBytes || length > FileLimits.MaxNameBytes)
        {
            return path;
        }
        int end = start + CutNameBytes;
        // Not within a character of UTF-8.
        while (end > start && (path[end] & 0xc0) == 0x80)
        {
            end--;
        }
        string digest = Convert.ToHexStringLower(SHA256.HashData(path.AsSpan(start)), 0, DigestBytes);
        return [.. path[..end], (byte)'~', .. Encoding.ASCII.GetBytes(digest)];
    }

    private byte[] NewPath(byte[] path)
    {
        for (int number = 0; ; number++)
        {
            byte[] suffix = number == 0 ? s_suffix
                : Encoding.ASCII.GetBytes(FormattableString.Invariant($"{Suffix}.{number}"));
            byte[] renamed = [.. WithRoomFor(suffix.Length, path), .. suffix];
            if (!_taken.Contains(Encoding.Latin1.GetString(renamed)))
            {
                return renamed;
            }
        }
    }
}
