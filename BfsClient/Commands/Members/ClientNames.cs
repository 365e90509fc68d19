using System.Globalization;
using BfsClient.Commands.Terminal;
using BfsCore;

namespace BfsClient.Commands.Members;

/// <summary>Finds clients by number or name. Case is ignored, and a revoked client's name is free again.</summary>
internal static class ClientNames
{
    /// <summary>A number is returned as it is: the caller says what is wrong with that client.</summary>
    /// <exception cref="CommandException">No client has the name, or several have.</exception>
    public static ClientId Find(ClusterConfig members, string text)
    {
        if (NumberIn(text) is { } number)
        {
            return number >= Limits.FirstClientId ? new ClientId(number)
                : throw Refusal($"there is no client {number}");
        }
        ClientInfo[] named =
            [.. members.Clients.Where(c => c is { PublicKey.IsEmpty: false, Owner: null } && AreSame(c.Name, text))];
        string name = $"\"{UserText.Of(text.Trim())}\"";
        return Array.FindAll(named, c => !c.IsRevoked) switch
        {
            [var only] => only.Id,
            [_, ..] several => throw Refusal($"clients {string.Join(" and ", several.Select(c => c.Id.Value))} are all "
                + $"named {name}; give the number"),
            _ when named is [.., var revoked] => throw Refusal($"client {revoked.Id.Value} {name} has been revoked"),
            _ when members.Invitations.Any(open => AreSame(open.Name, text)) =>
                throw Refusal($"{name} is invited, and has not joined yet"),
            _ when members.Registry.IsIncomplete =>
                throw new CommandException($"too few replicas answer to find a client {name}: see bfs status"),
            _ => throw Refusal($"there is no client {name}"),
        };
    }

    /// <summary>Why a name would not identify the client in this place; null if it would.</summary>
    public static string? Clash(ClusterConfig members, string name, ClientId place, long nowNanos)
    {
        int? other = members.Clients.Where(c => c is { Exists: true, Owner: null } && AreSame(c.Name, name))
            .Select(c => c.Id.Value)
            .Concat(members.Invitations.Where(open => open.Principal >= Limits.FirstClientId
                && !open.HasExpired(nowNanos) && AreSame(open.Name, name)).Select(open => open.Principal))
            .Where(id => id != place.Value).Cast<int?>().FirstOrDefault();
        if (NumberIn(name) is not null)
        {
            return $"the name {name.Trim()} would be read as a client's number";
        }
        return other is null ? null : $"client {other} is named \"{UserText.Of(name)}\" already (bfs client list)";
    }

    private static int? NumberIn(string text) =>
        int.TryParse(text, NumberStyles.Integer, CultureInfo.InvariantCulture, out int number) ? number : null;

    private static bool AreSame(string one, string other) =>
        one.Trim().Equals(other.Trim(), StringComparison.OrdinalIgnoreCase);

    private static CommandException Refusal(string problem) => UsageError.Of($"{problem}: see bfs client list");
}
