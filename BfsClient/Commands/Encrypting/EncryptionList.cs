using System.CommandLine;
using System.Text.Json.Nodes;
using BfsClient.Commands.Machine;
using BfsClient.Commands.Options;
using BfsClient.Commands.Relays;
using BfsClient.Commands.Rewriting;
using BfsClient.Commands.Terminal;
using BfsClient.Mount.Fuse;
using BfsClient.Mount.Rpc;
using BfsCore;
using BfsCore.Hosting;
using BfsDrive.Protocol;

namespace BfsClient.Commands.Encrypting;

/// <summary>
/// bfs encryption list. The drive has no index of its encrypted directories, so it searches the others.
/// </summary>
[SupportedOSPlatform("linux")]
internal static class EncryptionList
{
    private sealed record Row(string Path, EncryptionReport Report, Grantee[] Grants);

    public static Command Create()
    {
        Argument<string?> path = new("DIR")
        {
            Description = "Search only at and below this directory (default: the only mounted drive)",
            Arity = ArgumentArity.ZeroOrOne,
        };
        Option<bool> json = new("--json") { Description = "One JSON object, for programs" };
        Command command = new Command("list", "Show the encrypted directories with their grants, and the fingerprint "
            + "of this machine's key.") { path, json, Cli.ClusterOption() }.WithExamples("""
            bfs encryption list
            bfs encryption list ~/bfs/private --json
            """);
        command.SetAction(parsed =>
        {
            string start = parsed.GetValue(path) ?? MountFinder.Find(null, Cli.Directory(parsed)).MountPoint;
            using EncryptedDirectory directory = new(start);
            List<(string Path, EncryptionReport Report)> found = Search(start);
            ClusterConfig? members = found.Count == 0 ? null : TryFindMembers(start, Cli.Directory(parsed));
            Row[] rows = [.. found.Select(one => new Row(one.Path, one.Report,
                one.Report.Keyring is { } keyring ? Grantees.Of(keyring, members) : []))];
            string own = PublicKeyText.Fingerprint(directory.Report.OwnKey);
            if (parsed.GetValue(json))
            {
                JsonArray directories = new([.. rows.Select(JsonOf)]);
                Console.Out.WriteLine(new JsonObject { ["fingerprint"] = own, ["directories"] = directories });
                return;
            }
            Output.Say($"this machine's key has the fingerprint {own}");
            Output.Say(rows.Length == 0 ? $"there is no encrypted directory in {directory.Path}"
                : string.Join('\n', rows.Select(row => TextOf(row, hasNames: members is not null))));
            if (members?.Registry.IsIncomplete == true)
            {
                Output.Warn("bfs: too few replicas answer to name all clients: see bfs status");
            }
            else if (members is not null && rows.Any(row => row.Grants.Any(grant => grant.Client is null)))
            {
                Output.Warn("bfs: a former client has the newest key, until the next write or \"bfs encryption "
                    + "rotate DIR\"");
            }
        });
        return command;
    }

    private static List<(string Path, EncryptionReport Report)> Search(string start)
    {
        List<(string, EncryptionReport)> found = [];
        new FileTree(start).Walk(visit: _ => { }, Warn, directory =>
        {
            using EncryptionControl control = new(directory.Open());
            Outcome<EncryptionReport> report = control.Describe();
            if (report.Failed)
            {
                Warn(directory.Path, report.Error);
                return Descent.None;
            }
            if (report.Value.State == EncryptionState.Plain)
            {
                return Descent.Directories;
            }
            if (report.Value.Has(EncryptionState.Impostor))
            {
                Output.Warn($"bfs: {directory.Path} {EncryptedDirectory.ImpostorText}");
            }
            if (report.Value.Has(EncryptionState.Encrypted))
            {
                found.Add((directory.Path, report.Value));
            }
            return Descent.None;
        });
        return found;

        static void Warn(string path, Errno error)
        {
            if (error is not (Errno.ENOENT or Errno.ESTALE))
            {
                Output.Warn($"bfs: {path} was not searched: {Native.ErrorText((int)error)}");
            }
        }
    }

    /// <summary>Another user's mount has a cluster directory that this one may not read.</summary>
    private static ClusterConfig? TryFindMembers(string path, ClusterDirectory cluster)
    {
        try
        {
            return Grantees.MembersAt(path, cluster);
        }
        catch (Exception e) when (e is CommandException or ClusterFileException or UnauthorizedAccessException)
        {
            Output.Warn($"bfs: the clients' names are not known: {e.Message}");
            return null;
        }
    }

    private static string TextOf(Row row, bool hasNames)
    {
        string state = row.Report.Has(EncryptionState.Unlocked) ? "unlocked" : "locked";
        string key = row.Report switch
        {
            { Keyring: { } keyring } => $"identity {row.Report.Identity}, key {keyring.Layout.Keys}",
            _ when row.Report.Has(EncryptionState.Root) => "its keyring is damaged",
            _ => "below the directory that has the grants",
        };
        return $"{row.Path}: {state}, {key}"
            + string.Concat(row.Grants.Select(grant =>
                $"\n  {grant.FingerprintText}{(hasNames ? "  " + grant.Name : "")}"));
    }

    private static JsonNode JsonOf(Row row) => new JsonObject
    {
        ["path"] = row.Path,
        ["identity"] = row.Report.Has(EncryptionState.Root) ? row.Report.Identity : null,
        ["unlocked"] = row.Report.Has(EncryptionState.Unlocked),
        ["key"] = row.Report.Keyring?.Layout.Keys,
        ["grants"] = new JsonArray([.. row.Grants.Select(grant => new JsonObject
        {
            ["fingerprint"] = grant.FingerprintText,
            ["client"] = grant.Client?.Id.Value,
            ["name"] = grant.Client?.Name,
        })]),
    };
}
