using System.Collections;
using System.Text;
using BfsDrive.Protocol;
using BfsReplica.FileService.Diagnostics.Tables;

namespace BfsReplica.Offline.Rescue;

/// <param name="Path">From the root, printable.</param>
internal sealed record DamagedFile(string Path, string Problem);

/// <summary>A name whose file is damaged.</summary>
/// <param name="Path">As in a <see cref="DriveEntry"/>.</param>
internal sealed record Damage(byte[] Path, uint Inode, string Problem);

/// <summary>The damaged files of a report, which may be all files of the drive.</summary>
internal sealed class DamageList(Workspace workspace) : IReadOnlyCollection<DamagedFile>
{
    private readonly LargeList<(long Path, long Problem)> _files = new(workspace);
    private readonly ByteStrings _texts = new(workspace);
    private string? _lastPath;

    public long LongCount => _files.Count;

    public int Count => (int)Math.Min(LongCount, int.MaxValue);

    /// <summary>The different paths. A path with several problems has them one after the other.</summary>
    public long Paths { get; private set; }

    /// <param name="prefix">Printable.</param>
    public void Add(Damage damage, string prefix = "")
    {
        string path = prefix + PrintableName.OfPath(damage.Path);
        if (path != _lastPath)
        {
            Paths++;
        }
        _lastPath = path;
        _files.Add((_texts.Add(Encoding.UTF8.GetBytes(path)), _texts.Add(Encoding.UTF8.GetBytes(damage.Problem))));
    }

    public IEnumerator<DamagedFile> GetEnumerator() =>
        _files.Items.Select(file => new DamagedFile(TextAt(file.Path), TextAt(file.Problem))).GetEnumerator();

    IEnumerator IEnumerable.GetEnumerator() => GetEnumerator();

    private string TextAt(long place) => Encoding.UTF8.GetString(_texts[place]);
}
