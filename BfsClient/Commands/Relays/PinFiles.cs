using System.Globalization;
using System.Security.Cryptography;
using System.Text;
using BfsClient.Mount.Vfs;
using BfsCore.Hosting;
using BfsCore.Storage;

namespace BfsClient.Commands.Relays;

/// <summary>
/// The pins of a cluster directory (docs/reference/configuration.md, "Files"). Each has a file of its own, so that
/// several relays can write at once.
/// </summary>
internal sealed class PinFiles(ClusterDirectory cluster) : IPinStore
{
    private const string Extension = ".pin";

    private readonly string _directory = Path.Combine(cluster.Clients, "pins");

    public List<Pin> Read() => Guarded(() => !Directory.Exists(_directory) ? []
        : Directory.GetFiles(_directory, "*" + Extension).Order(StringComparer.Ordinal).Select(ReadFile).OfType<Pin>()
            .ToList());

    public Pin? Find(string path) => Guarded(() => ReadFile(FileOf(path)));

    public void Write(Pin pin) => Guarded(() =>
    {
        Directory.CreateDirectory(_directory);
        DurableFile.SyncDirectory(cluster.Clients);
        string text = FormattableString.Invariant($"{pin.Identity} {pin.Keys} {pin.History} /{pin.Path}");
        DurableFile.ReplaceShared(FileOf(pin.Path), Encoding.Latin1.GetBytes(text));
        return pin;
    });

    public void Remove(string path) => Guarded(() =>
    {
        File.Delete(FileOf(path));
        return path;
    });

    private static T Guarded<T>(Func<T> action)
    {
        try
        {
            return action();
        }
        catch (UnauthorizedAccessException e)
        {
            throw new IOException(e.Message, e);
        }
    }

    /// <returns>Null if it does not exist.</returns>
    private static Pin? ReadFile(string file)
    {
        string text;
        try
        {
            text = Pin.PathOf(File.ReadAllBytes(file));
        }
        catch (Exception e) when (e is FileNotFoundException or DirectoryNotFoundException)
        {
            return null;
        }
        return text.Split(' ', 4) is [var identity, var count, var history, ['/', .. var path]]
            && byte.TryParse(count, CultureInfo.InvariantCulture, out byte keys) && keys > 0
            ? new Pin(path, identity, keys, history)
            : throw new IOException($"{file} is damaged. It names an encrypted directory; to forget that, remove it");
    }

    private string FileOf(string path) => Path.Combine(_directory,
        Convert.ToHexStringLower(SHA256.HashData(Encoding.Latin1.GetBytes(path)), 0, 16) + Extension);
}
