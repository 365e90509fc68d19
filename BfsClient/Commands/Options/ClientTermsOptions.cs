using System.CommandLine;
using BfsClient.Commands.Machine;
using BfsClient.Commands.Terminal;
using BfsCore;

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
        Description = "A user that it may act as, by number or local name; may be given several times (default: any)",
        HelpName = "USER",
        AllowMultipleArgumentsPerToken = true,
    };

    private readonly Option<string[]> _groups = new("--gid")
    {
        Description = "With --uid, a group that its users may be in; may be given several times (default: a named "
            + "user's primary group, or the group with the user's number)",
        HelpName = "GROUP",
        AllowMultipleArgumentsPerToken = true,
    };

    private readonly Option<bool> _rootSquash = new("--root-squash") { Description = "Its root acts as nobody" };

    public Option[] Options => [_name, _users, _groups, _rootSquash];

    /// <summary>Checks the options at once, before any replica is asked.</summary>
    /// <returns>Makes a draft without a key for a client's place.</returns>
    public Func<ClientId, MemberChange> In(ParseResult parsed)
    {
        (uint Uid, uint Gid)[] users = [.. (parsed.GetValue(_users) ?? []).Select(u => Accounts.User("--uid", u))];
        uint[] groups = [.. (parsed.GetValue(_groups) ?? []).Select(group => Accounts.Group("--gid", group))];
        // No groups stand for those with the users' numbers.
        if (groups.Length == 0 && Array.Exists(users, user => user.Gid != user.Uid))
        {
            groups = [.. users.Select(user => user.Gid).Distinct()];
        }
        return place => new MemberChange
        {
            Number = 0,
            Principal = place.Value,
            Name = parsed.GetValue(_name)?.Trim() is { Length: > 0 } name ? name : $"client-{place.Value}",
            RootSquash = parsed.GetValue(_rootSquash),
            AllowedUids = [.. users.Select(user => user.Uid)],
            AllowedGids = groups,
        };
    }
}
