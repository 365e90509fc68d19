using System.Net;
using System.Text.Json;
using System.Text.Json.Nodes;
using BfsCore.Hosting;
using BfsCore.Model.Configuration;
using BfsCore.Net.Datagrams;
using BfsCore.Platform;
using BfsCore.Storage;

namespace BfsCore.Membership;

/// <summary>
/// listen.json: which public addresses lead to this machine, and where their replicas listen. Unlike the cluster file
/// it belongs to one machine. An entry names a host and port, not a replica, so a successor elsewhere has none.
/// </summary>
internal static class ListenFile
{
    private const int MaxFileBytes = 64 * 1024;

    /// <summary>An IP address with or without a port; null for other text.</summary>
    public static IPEndPoint? ParseAddress(string text, int defaultPort)
    {
        if (!IPEndPoint.TryParse(text, out IPEndPoint? parsed))
        {
            return null;
        }
        string address = parsed.Address.ToString();
        // The parser takes "7000" for 0.0.27.88.
        bool isValid = (address.Contains(':', StringComparison.Ordinal) || text.Split(':')[0] == address)
            && (ReplicaAddresses.IsWildcard(parsed.Address) || HostSyntax.Problem(address) is null);
        return isValid ? new IPEndPoint(parsed.Address, parsed.Port == 0 ? defaultPort : parsed.Port) : null;
    }

    /// <returns>Empty if there is no such file.</returns>
    /// <exception cref="ClusterFileException">It is damaged or cannot be read.</exception>
    public static IReadOnlyList<ListenAddress> Read(ClusterDirectory directory)
    {
        string path = directory.ListenFile;
        try
        {
            if (!File.Exists(path))
            {
                return [];
            }
            using JsonDocument document = JsonDocument.Parse(SmallFile.Read(path, MaxFileBytes)
                ?? throw new FormatException($"not a regular file of at most {MaxFileBytes} bytes"));
            var fields = new JsonFields(document.RootElement, "");
            IReadOnlyList<ListenAddress> addresses = fields.Objects("addresses", ReadEntry);
            fields.End();
            return addresses;
        }
        catch (Exception e) when (e is FormatException or JsonException or InvalidOperationException)
        {
            throw new ClusterFileException(
                $"{path}: {e.Message}; correct the file, or remove it and run bfs replica listen again", e);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new ClusterFileException($"{path}: cannot be read: {e.Message}", e);
        }
    }

    /// <param name="listen">Null removes the replica's entry.</param>
    /// <exception cref="IOException">The file cannot be written.</exception>
    public static void Set(ClusterDirectory directory, ReplicaInfo replica, IPEndPoint? listen)
    {
        List<ListenAddress> addresses = [.. Read(directory).Where(a => !a.IsFor(replica.Host, replica.Port))];
        if (listen is not null)
        {
            addresses.Add(new ListenAddress(replica.Host, replica.Port, listen));
        }
        var file = new JsonObject
        {
            ["addresses"] = new JsonArray([.. addresses.Select(a =>
                new JsonObject { ["host"] = a.Host, ["port"] = a.Port, ["listen"] = a.Listen.ToString() })]),
        };
        DurableFile.Replace(directory.ListenFile, System.Text.Encoding.UTF8.GetBytes(file + "\n"));
    }

    private static ListenAddress ReadEntry(JsonFields fields)
    {
        int port = fields.Number("port", 1, IPEndPoint.MaxPort);
        return new ListenAddress(fields.Text("host"), port, ParseAddress(fields.Text("listen"), port)
            ?? throw fields.Invalid("listen", "must be an IP address, with or without a port"));
    }
}
