using System.CommandLine;

namespace BfsClient.Commands.Terminal;

/// <summary>Options that several commands share. Each command has its own instance.</summary>
internal interface IOptionGroup
{
    Option[] Options { get; }
}

internal static class OptionGroups
{
    /// <summary>Lets a group stand among the options in a command's initializer.</summary>
    public static void Add(this Command command, IOptionGroup group) => Array.ForEach(group.Options, command.Add);
}
