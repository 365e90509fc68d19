using System.Text;
using System.Text.Json.Nodes;

namespace BfsTests.Health;

/// <summary>Makes the answers that a faulty replica could send in place of a true one.</summary>
internal static class JsonLiar
{
    private static readonly string[] s_values =
    [
        "null", "{}", "[]", "[null]", "[{}]", "true", "-1", "0.5", "1e999", "255", "2147483647", "9223372036854775807",
        "-9223372036854775808", "18446744073709551615", "\"\"", "\"AAAA\"", "\"\\u001b[2J[red]\"", "\"\\ud800\"",
        "{\"\\ud800\":1}", new('[', 200),
    ];

    /// <summary>Each value in turn is left out, or replaced with each hostile one; then come broken bytes.</summary>
    public static IEnumerable<byte[]> Variants(byte[] truth)
    {
        const string mark = "\"the lie\"";
        for (int i = 1; i < Nodes(JsonNode.Parse(truth)).Count(); i++)
        {
            JsonNode root = JsonNode.Parse(truth)!;
            JsonNode lie = JsonNode.Parse(mark)!;
            Nodes(root).ElementAt(i).ReplaceWith(lie);
            foreach (string value in s_values)
            {
                yield return Encoding.UTF8.GetBytes(root.ToJsonString().Replace(mark, value, StringComparison.Ordinal));
            }
            _ = lie.Parent is JsonArray list ? list.Remove(lie) : lie.Parent!.AsObject().Remove(lie.GetPropertyName());
            yield return Encoding.UTF8.GetBytes(root.ToJsonString());
        }
        foreach (string value in s_values)
        {
            yield return Encoding.UTF8.GetBytes(value);
        }
        var random = new Random(truth.Length);
        for (int i = 0; i < 100; i++)
        {
            byte[] broken = [.. truth];
            broken[random.Next(broken.Length)] = (byte)random.Next(256);
            yield return i % 4 == 0 ? broken[..random.Next(broken.Length)] : broken;
        }
    }

    /// <summary>Of a list, only the first two elements.</summary>
    private static IEnumerable<JsonNode> Nodes(JsonNode? node) => node switch
    {
        JsonObject properties => [node, .. properties.SelectMany(property => Nodes(property.Value))],
        JsonArray list => [node, .. list.Take(2).SelectMany(Nodes)],
        null => [],
        _ => [node],
    };
}
