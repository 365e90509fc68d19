using System.CommandLine;
using System.CommandLine.Parsing;
using BfsClient.Commands.Machine;
using BfsClient.Commands.Options;
using BfsClient.Commands.Terminal;

namespace BfsClient.Commands;

/// <summary>
/// A path on a drive may have any bytes, and reaches the kernel as a <see cref="RawPath"/>. Every other word must be
/// UTF-8, or the command would act on a similar name.
/// </summary>
internal static class RawArguments
{
    /// <summary>The commands whose paths are on a drive, except for the cluster's directory.</summary>
    private static readonly string[] s_onDrive = ["rewrite", "encryption", "quota", "snapshot", "top"];

    /// <exception cref="CommandException">A word is not UTF-8, and is no path on a drive.</exception>
    public static void RequireUsable(ParseResult parsed)
    {
        bool worksOnDrive = CommandTree.PathOf(parsed.CommandResult.Command).Take(1).Any(s_onDrive.Contains);
        foreach (SymbolResult result in parsed.CommandResult.Children)
        {
            (string name, bool isPath) = result switch
            {
                OptionResult { Option: var option } => (option.Name, Values.IsPath(option)),
                ArgumentResult { Argument: var word } => (word.Name, Values.IsPath(word) || word.Name == "PATH"),
                _ => ("", false),
            };
            if (isPath && worksOnDrive && name != "--cluster")
            {
                continue;
            }
            foreach (string typed in result.Tokens.Select(token => token.Value))
            {
                string meant = isPath && typed.Length > 0 ? Absolute(typed) : typed;
                if (!RawPath.IsText(meant))
                {
                    throw UsageError.Of($"{name} '{meant}' is not UTF-8, which it must be: choose another name");
                }
            }
        }
    }

    /// <summary>The path as it is, unless the working directory is not UTF-8.</summary>
    private static string Absolute(string typed)
    {
        string path = HomePath.Expand(typed), inDirectory = RawPath.InWorkingDirectory(path);
        return inDirectory == path ? path : Path.GetFullPath(inDirectory);
    }
}
