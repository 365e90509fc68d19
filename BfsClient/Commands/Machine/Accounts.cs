using System.Globalization;
using System.Numerics;
using BfsClient.Commands.Terminal;
using BfsClient.Mount.Fuse;

namespace BfsClient.Commands.Machine;

/// <summary>Reads users and groups, by number or by their name on this machine. The drive knows only numbers.</summary>
internal static unsafe class Accounts
{
    /// <param name="option">For error messages.</param>
    /// <returns>With the primary group of a named user; a number stands for the group with that number too.</returns>
    /// <exception cref="CommandException">There is no such user.</exception>
    public static (uint Uid, uint Gid) User(string option, string text)
    {
        if (NumberIn(option, text) is { } number)
        {
            return (number, number);
        }
        if (OperatingSystem.IsLinux() && Native.UserNamed(text.Trim()) is var user && user is not null)
        {
            return (user->Number, user->Group);
        }
        throw Refusal(option, text, "is neither a number nor a user of this machine");
    }

    /// <exception cref="CommandException">There is no such group.</exception>
    public static uint Group(string option, string text)
    {
        if (NumberIn(option, text) is { } number)
        {
            return number;
        }
        if (OperatingSystem.IsLinux() && Native.GroupNamed(text.Trim()) is var group && group is not null)
        {
            return group->Number;
        }
        throw Refusal(option, text, "is neither a number nor a group of this machine");
    }

    /// <summary>USER or USER:GROUP.</summary>
    public static (uint Uid, uint Gid) Owner(string option, string text) => text.Split(':', 2) is [var user, var group]
        ? (User(option, user).Uid, Group(option, group)) : User(option, text);

    private static uint? NumberIn(string option, string text)
    {
        if (!BigInteger.TryParse(text, NumberStyles.Integer, CultureInfo.InvariantCulture, out BigInteger number))
        {
            return null;
        }
        return number >= 0 && number <= uint.MaxValue ? (uint)number
            : throw Refusal(option, text, number < 0 ? "must not be negative" : "is too large");
    }

    private static CommandException Refusal(string option, string text, string problem) =>
        new($"{option} '{text}' {problem}") { ExitCode = 2 };
}
