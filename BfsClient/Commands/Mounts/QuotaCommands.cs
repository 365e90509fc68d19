using System.CommandLine;
using System.Globalization;
using System.Text.Json.Nodes;
using BfsClient.Commands.Machine;
using BfsClient.Commands.Terminal;
using BfsClient.Mount.Fuse;
using BfsDrive.Protocol;
using Spectre.Console;

namespace BfsClient.Commands.Mounts;

/// <summary>bfs quota set, clear and list: how much users and directories may take of the drive.</summary>
[SupportedOSPlatform("linux")]
internal static class QuotaCommands
{
    public static Command Create() => new("quota", "Limit how much users and directories may take of the drive")
    {
        Set(), Clear(), List(),
    };

    private static Argument<string> DirectoryArgument() =>
        new("DIR") { Description = "The directory that is limited; for a user any directory on the drive" };

    private static Option<string?> UserOption() =>
        new("--user") { Description = "Limit this user on the whole drive, not the directory", HelpName = "NAME|UID" };

    private static Command Set()
    {
        Argument<string> directory = DirectoryArgument();
        Option<string?> user = UserOption();
        Option<string?> space = new("--space") { Description = "Most space, such as 500M or 1.5GB", HelpName = "SIZE" };
        Option<uint?> files = new("--files") { Description = "Most files, directories included", HelpName = "N" };
        Command command = new Command("set", "Limit a directory with all below it, or a user. What is not named stays "
            + "as it is.") { directory, user, space, files }.WithExamples("""
            bfs quota set ~/bfs/projects --space 10G --files 100000
            bfs quota set ~/bfs --user anna --space 2G
            """);
        command.SetAction(parsed =>
        {
            if (parsed.GetValue(space) is null && parsed.GetValue(files) is null)
            {
                throw UsageError.Of("say how much: --space SIZE, --files N, or both");
            }
            if (parsed.GetValue(files) == 0)
            {
                throw UsageError.Of("--files must be at least 1; see bfs quota clear");
            }
            ulong bytes = parsed.GetValue(space) is not { } text ? FileLimits.SameQuota
                : (ulong)(ByteSize.Parse(text) ?? throw UsageError.Of(ByteSize.Refusal("--space", text)));
            uint? uid = UserOf(parsed.GetValue(user));
            using MountedQuotas quotas = new(parsed.GetValue(directory)!);
            quotas.Set(uid, bytes, parsed.GetValue(files) ?? FileLimits.SameQuota);
            Output.Say($"limited {Limited(uid, parsed.GetValue(directory)!)}; bfs quota list shows what is taken");
        });
        return command;
    }

    private static Command Clear()
    {
        Argument<string> directory = DirectoryArgument();
        Option<string?> user = UserOption();
        Command command = new Command("clear", "Take the limits away from a directory, or from a user.")
        {
            directory, user,
        }.WithExamples("""
            bfs quota clear ~/bfs/projects
            bfs quota clear ~/bfs --user anna
            """);
        command.SetAction(parsed =>
        {
            uint? uid = UserOf(parsed.GetValue(user));
            using MountedQuotas quotas = new(parsed.GetValue(directory)!);
            quotas.Set(uid, 0, 0);
            Output.Say($"{Limited(uid, parsed.GetValue(directory)!)} has no limits any more");
        });
        return command;
    }

    private static Command List()
    {
        Argument<string> directory = new("DIR") { Description = "Any directory on the drive" };
        Option<bool> json = new("--json") { Description = "For programs" };
        Command command = new Command("list", "Show all limits of the drive, and what is taken of them.")
        {
            directory, json,
        };
        command.SetAction(parsed =>
        {
            using MountedQuotas quotas = new(parsed.GetValue(directory)!);
            List<(QuotaEntry Quota, string Subject)> all = [.. quotas.List().Select(quota => (quota,
                quota.IsOfUser ? SystemFiles.UserName((uint)quota.Subject) : quotas.PathOf(quota.Directory)))];
            if (parsed.GetValue(json))
            {
                Output.Say(new JsonArray([.. all.Select(one => ToJson(one.Quota, one.Subject))]).ToJsonString());
            }
            else if (all.Count == 0)
            {
                Output.Say("nobody is limited, and no directory");
            }
            else
            {
                Output.Rich.Write(TableOf(all));
            }
        });
        return command;
    }

    private static string Limited(uint? user, string directory) =>
        user is { } uid ? "user " + SystemFiles.UserName(uid) : directory;

    private static Table TableOf(List<(QuotaEntry Quota, string Subject)> all)
    {
        Table table = new Table().Border(TableBorder.Rounded).AddColumns("limited", "space", "most", "files", "most");
        for (int column = 1; column <= 4; column++)
        {
            table.Columns[column].RightAligned();
        }
        foreach ((QuotaEntry quota, string subject) in all)
        {
            table.AddRow(UserText.Markup((quota.IsOfUser ? $"user {subject}" : subject)
                + (quota.IsCounted ? "" : " (being counted)")), Space(quota.Bytes),
                quota.MostBytes == 0 ? "" : Space(quota.MostBytes), Number(quota.Files),
                quota.MostFiles == 0 ? "" : Number(quota.MostFiles));
        }
        return table;
    }

    private static string Number(ulong number) => number.ToString(CultureInfo.InvariantCulture);

    /// <summary>In the largest unit that leaves a whole number, to one decimal.</summary>
    private static string Space(ulong bytes)
    {
        const string units = "KMGT";
        int unit = Math.Clamp((63 - (int)ulong.LeadingZeroCount(bytes | 1)) / 10, 1, units.Length);
        return string.Create(CultureInfo.InvariantCulture,
            $"{Math.Round(bytes / (double)(1UL << (10 * unit)), 1)} {units[unit - 1]}iB");
    }

    private static JsonObject ToJson(QuotaEntry quota, string subject)
    {
        JsonObject json = quota.IsOfUser
            ? new() { ["user"] = subject, ["uid"] = quota.Subject }
            : new() { ["directory"] = subject };
        json["bytes"] = quota.Bytes;
        json["maxBytes"] = quota.MostBytes;
        json["files"] = quota.Files;
        json["maxFiles"] = quota.MostFiles;
        json["isCounted"] = quota.IsCounted;
        return json;
    }

    private static unsafe uint? UserOf(string? user)
    {
        if (user is null)
        {
            return null;
        }
        Native.User* known = Native.UserNamed(user);
        uint uid;
        if (known is not null)
        {
            uid = known->Number;
        }
        else if (!uint.TryParse(user, NumberStyles.None, CultureInfo.InvariantCulture, out uid))
        {
            throw UsageError.Of($"there is no user {user} on this machine");
        }
        return uid != 0 ? uid : throw UsageError.Of("root has no limits but those of directories");
    }
}
