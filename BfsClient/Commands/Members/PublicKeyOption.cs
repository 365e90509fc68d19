using System.CommandLine;
using BfsClient.Commands.Terminal;
using BfsCore;

namespace BfsClient.Commands.Members;

/// <summary>--public-key, for a command that admits a machine.</summary>
internal sealed class PublicKeyOption : Option<string[]>
{
    public PublicKeyOption() : base("--public-key")
    {
        Description = "The key that the new machine has made for itself; - reads it from standard input (default: make "
            + "a key here)";
        HelpName = "KEY";
        // A pasted key may be broken into words.
        AllowMultipleArgumentsPerToken = true;
        Arity = ArgumentArity.OneOrMore;
    }

    /// <returns>Null if none is given.</returns>
    public byte[]? In(ParseResult parsed) =>
        parsed.GetValue(this) is [_, ..] words ? PublicKeyText.Parse(PastedText.Read(words)) : null;

    /// <summary>Admits a machine with the given key, or else with one that is made here.</summary>
    public static MemberChange? Admit(MemberChanges changes, MemberChange draft, byte[]? given, string keyFile) =>
        given is null ? changes.Make(keyFile, made => draft with { PublicKey = made })
            : changes.Make(draft with { PublicKey = given });
}
