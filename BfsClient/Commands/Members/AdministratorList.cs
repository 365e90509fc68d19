using System.Text.RegularExpressions;
using BfsClient.Commands.Terminal;
using BfsCore.Model.Configuration;

namespace BfsClient.Commands.Members;

/// <summary>Administrators as they are typed: NAME=KEY, or NAME alone for one who keeps the present key.</summary>
internal static partial class AdministratorList
{
    public static string Entry(string name, ReadOnlySpan<byte> publicKey) => $"{name}={PublicKeyText.Of(publicKey)}";

    public static bool IsName(string name) => Name().IsMatch(name);

    /// <param name="entries">Separated by words, commas or lines. A key may be broken into several words.</param>
    /// <param name="present">Null for a new cluster.</param>
    /// <exception cref="CommandException">An entry is malformed.</exception>
    public static List<Administrator> Parse(string[] entries, Administrators? present = null)
    {
        var words = new Queue<string>(AroundEquals().Replace(string.Join(' ', entries), "=")
            .Split([' ', '\t', '\r', '\n', ',', '"', '\'', '>'], StringSplitOptions.RemoveEmptyEntries));
        List<Administrator> found = [];
        while (words.TryDequeue(out string? word))
        {
            string[] parts = word.Split('=', 2);
            string name = parts[0];
            if (!IsName(name) || PastedText.Contains(PublicKeyText.Prefix, name))
            {
                throw UsageError.Of($"\"{name}\" is no name: write each administrator as NAME=KEY, with a name of "
                    + "letters, digits and . _ @ -");
            }
            if (found.Exists(other => other.Name.Equals(name, StringComparison.OrdinalIgnoreCase)))
            {
                throw UsageError.Of($"{name} is named twice");
            }
            found.Add(parts is [_, var key] ? new Administrator(name, ParseKey(name, key, words))
                : present?.Keys.FirstOrDefault(a => a.Name.Equals(name, StringComparison.OrdinalIgnoreCase))
                    ?? throw UsageError.Of($"{name} is no administrator yet: give {name}=KEY, as \"bfs administrator "
                        + "key\" prints it on that person's machine"));
        }
        return found;
    }

    private static byte[] ParseKey(string name, string key, Queue<string> words)
    {
        while (key.Length < PublicKeyText.Length && key.StartsWith("bfs-", StringComparison.OrdinalIgnoreCase)
            && words.TryPeek(out string? rest) && !rest.Contains('=', StringComparison.Ordinal))
        {
            key += words.Dequeue();
        }
        try
        {
            return PublicKeyText.Parse(key);
        }
        catch (CommandException e)
        {
            throw UsageError.Of($"{name}: {e.Message}");
        }
    }

    [GeneratedRegex(@"^[\w.@][\w.@-]*\z")]
    private static partial Regex Name();

    /// <summary>Only before a key of this form: base64 ends with the same sign.</summary>
    [GeneratedRegex(@"\s*=\s*(?=bfs-)", RegexOptions.IgnoreCase)]
    private static partial Regex AroundEquals();
}
