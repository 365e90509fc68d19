using System.CommandLine;
using BfsClient.Commands.Machine;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Model.Configuration;

namespace BfsClient.Commands.Options;

/// <summary>The name and rights of a new client, for one command.</summary>
internal sealed class ClientTermsOptions : IOptionGroup
{
    private readonly Option<string?> _name = new("--name")
    {
        Description = "Commands accept it instead of the client's number (default: client-ID)",
    };

    private readonly Option<string[]> _users = new("--uid")
    {
        Description = "A user that it may act as, by number or local name; may be given several times (default: any). "
            + "GROUP is the user's own (default: a named user's primary group, or the group with the user's number)",
        HelpName = "USER[:GROUP]",
        AllowMultipleArgumentsPerToken = true,
    };

    private readonly Option<string[]> _groups = new("--gid")
    {
        Description = "With --uid, a group that its users may be in besides their own; may be given several times",
        HelpName = "GROUP",
        AllowMultipleArgumentsPerToken = true,
    };

    private readonly Option<bool> _rootSquash = new("--root-squash") { Description = "Its root acts as nobody" };

    private readonly Option<string?> _subdirectory = new("--subdir")
    {
        Description = "Confine it to this directory, named from the drive's root. The replicas enforce that. All "
            + "members see the path, which must not lead below an encrypted directory",
        HelpName = "PATH",
    };

    private readonly Option<string[]> _ephemeral = new("--ephemeral")
    {
        Description = "The replicas revoke it when it has not had the drive mounted for so long (default: 1h)",
        HelpName = "TIME",
        // As in "2 days".
        AllowMultipleArgumentsPerToken = true,
        Arity = new ArgumentArity(0, 2),
    };

    public Option[] Options => [_name, _users, _groups, _rootSquash, _subdirectory, _ephemeral];

    /// <summary>Checks the options at once, before any replica is asked.</summary>
    /// <returns>Makes a draft without a key for a client's place; for null, one for any place.</returns>
    public Func<ClientInfo?, MemberChange> In(ParseResult parsed)
    {
        (uint Uid, uint Gid)[] users = [.. (parsed.GetValue(_users) ?? []).Select(u => Accounts.Owner("--uid", u))];
        uint[] groups = [.. (parsed.GetValue(_groups) ?? []).Select(group => Accounts.Group("--gid", group))];
        // No groups stand for those with the users' numbers.
        if (groups.Length > 0 || Array.Exists(users, user => user.Gid != user.Uid))
        {
            groups = [.. users.Select(user => user.Gid).Union(groups)];
        }
        (string subdirectory, int silence) = (Subdirectory(parsed), SilenceSeconds(parsed));
        string? name = parsed.GetValue(_name)?.Trim() is { Length: > 0 } given ? given : null;
        return place => new MemberChange
        {
            Number = 0,
            Principal = place?.Id.Value ?? 0,
            Generation = place?.NextGeneration ?? 0,
            Name = name ?? (place is null ? "client" : $"client-{place.Id.Value}"),
            Subdirectory = subdirectory,
            SilenceSeconds = silence,
            RootSquash = parsed.GetValue(_rootSquash),
            AllowedUids = [.. users.Select(user => user.Uid)],
            AllowedGids = groups,
        };
    }

    private string Subdirectory(ParseResult parsed)
    {
        if (parsed.GetValue(_subdirectory) is not { } text)
        {
            return "";
        }
        string path = Subdirectories.Normalize(text);
        if (path.Length == 0)
        {
            throw UsageError.Of("--subdir needs a directory below the drive's root; without it, the client sees all");
        }
        return Subdirectories.IsValid(path) ? path : throw UsageError.Of($"--subdir: {Subdirectories.Rule}");
    }

    private int SilenceSeconds(ParseResult parsed)
    {
        if (parsed.GetResult(_ephemeral) is null)
        {
            return 0;
        }
        string text = parsed.GetValue(_ephemeral) is [_, ..] words ? string.Join(' ', words) : "1h";
        return Duration.SecondsIn(text) is >= ChangeRules.MinSilenceSeconds and <= ChangeRules.MaxSilenceSeconds
            and decimal seconds ? (int)seconds
            : throw UsageError.Of($"--ephemeral '{UserText.Of(text)}' is no duration from "
                + $"{ChangeRules.MinSilenceSeconds}s to a year; write for example {Duration.Examples}");
    }
}
