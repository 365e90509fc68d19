using System.CommandLine;
using System.Reflection;
using System.Runtime.CompilerServices;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using System.Text.RegularExpressions;
using BfsClient.Commands;
using BfsClient.Commands.Activity;
using BfsClient.Commands.Snapshots;
using BfsClient.Commands.Status;
using BfsClient.Dashboard;
using BfsClient.Mount.Vfs;
using BfsCore.Supervisor;
using BfsTests.Monitoring;

namespace BfsTests.Documents;

/// <summary>What users' programs and scripts rely on changes only on purpose (CONTRIBUTING.md).</summary>
public sealed partial class InterfaceTests
{
    private const string Snapshot = "tests/BfsTests/Documents/interfaces.txt";

    private static readonly string[] s_assemblies =
        ["BfsCore", "BfsHosting", "BfsTestKit", "bfs", "BfsDrive", "BfsReplica"];

    private static readonly (string Command, JsonTypeInfo Type)[] s_jsonTypes =
    [
        ("status", StatusJsonContext.Default.ClusterJson),
        ("sessions", ActivityJson.Default.SessionList),
        ("top", ActivityJson.Default.TopSample),
        ("doctor", BfsClient.Commands.Doctor.ReportJson.Default.Report),
        ("snapshot create", SnapshotRowsJson.Default.SnapshotRow),
        ("snapshot list", SnapshotRowsJson.Default.SnapshotRows),
        ("snapshot diff", SnapshotRowsJson.Default.ListDifference),
        ("snapshot restore", SnapshotRowsJson.Default.RestoreRow),
        ("snapshot schedule", SnapshotRowsJson.Default.ScheduleRow),
        ("fsck, rescue", BfsReplica.Commands.ReportJsonContext.Default.ReportJson),
        ("recoveries", RecoveryJson.Options.GetTypeInfo<RecoveryRecord>()),
    ];

    /// <summary>These commands build their JSON key by key, in these files of BfsClient/Commands.</summary>
    private static readonly (string Command, string File)[] s_jsonSources =
    [
        ("client list, administrator list", "Members/MemberLists.cs"),
        ("cluster set", "Settings/SettingsTable.cs"),
        ("encryption list", "Encrypting/EncryptionList.cs"),
        ("events", "Events/EventsCommand.cs"),
        ("invitation list", "Joining/InvitationCommands.cs"),
        ("quota list", "Mounts/QuotaCommands.cs"),
    ];

    [Fact]
    public void Types_commands_options_fields_and_metrics_are_those_of_the_snapshot()
    {
        string file = Path.Combine(Repository.Root, Snapshot);
        string[] present =
        [
            .. new[] { Members(), Commands(CommandTree.Create(), "bfs"), MountWords(), JsonFields(), Metrics() }
                .SelectMany(lines => lines.Distinct().Order(StringComparer.Ordinal)),
        ];
        if (Environment.GetEnvironmentVariable("BFS_TEST_REWRITE") is not null)
        {
            File.WriteAllLines(file, present);
        }

        string[] recorded = File.ReadAllLines(file);
        string[] changes =
        [
            .. recorded.Except(present).Select(line => "- " + line),
            .. present.Except(recorded).Select(line => "+ " + line),
        ];
        Assert.True(changes.Length == 0,
            $"if this is intended, run the test with BFS_TEST_REWRITE=1:\n{string.Join('\n', changes)}");
    }

    private static IEnumerable<string> Members()
    {
        const BindingFlags Declared = BindingFlags.DeclaredOnly | BindingFlags.Public | BindingFlags.NonPublic
            | BindingFlags.Instance | BindingFlags.Static;
        foreach (Type type in s_assemblies.SelectMany(name => Assembly.Load(name).GetExportedTypes()))
        {
            yield return $"type {type}";
            foreach (FieldInfo field in type.GetFields(Declared).Where(one => one.IsPublic && !one.IsSpecialName))
            {
                yield return $"type {type}: {NameOf(field.FieldType)} {field.Name}"
                    + (field.IsLiteral ? $" = {field.GetRawConstantValue()}" : "");
            }
            foreach (MethodBase method in type.GetMembers(Declared).OfType<MethodBase>().Where(IsOffered))
            {
                string result = method is MethodInfo info ? NameOf(info.ReturnType) + " " : "";
                IEnumerable<string> parameters = method.GetParameters()
                    .Select(one => $"{NameOf(one.ParameterType)} {one.Name}{(one.IsOptional ? "?" : "")}");
                yield return $"type {type}: {(method.IsAbstract ? "abstract " : "")}{result}{method.Name}"
                    + $"({string.Join(", ", parameters)})";
            }
        }
    }

    /// <summary>Leaves out the equality and printing that every record has.</summary>
    private static bool IsOffered(MethodBase method) =>
        (method.IsPublic || method.IsFamily || method.IsFamilyOrAssembly) && method.Name != "get_EqualityContract"
        && (!method.IsDefined(typeof(CompilerGeneratedAttribute)) || method.Name is ['g' or 's', 'e', 't', '_', ..]);

    private static string NameOf(Type type) => type switch
    {
        { IsByRef: true } => "ref " + NameOf(type.GetElementType()!),
        { IsGenericType: true } =>
            $"{type.Name.Split('`')[0]}<{string.Join(", ", type.GetGenericArguments().Select(NameOf))}>",
        _ => type.Name,
    };

    private static IEnumerable<string> Commands(Command command, string line) =>
    [
        $"command {line}" + string.Concat(
            command.Arguments.Select(one => $" {one.Name}{(one.Arity.MinimumNumberOfValues == 0 ? "?" : "")}")),
        .. from option in command.Options
           where !option.Hidden
           from name in option.Aliases.Append(option.Name)
           select $"command {line} {name}{(option.Arity.MinimumNumberOfValues > 0 ? " VALUE" : "")}"
               + (option.Required ? " (required)" : ""),
        .. command.Subcommands.Where(one => !one.Hidden).SelectMany(one => Commands(one, $"{line} {one.Name}")),
    ];

    /// <summary>The candidates are the words that the parser's source quotes.</summary>
    private static IEnumerable<string> MountWords() =>
        from word in Matches(QuotedWord(), "BfsClient/Mount/Vfs/MountOptions.cs")
        where new[] { word, $"{word}=1", $"{word}=debug" }.Any(text => MountOptions.TryParse(text, out _, out _))
        select $"mount option {word}";

    private static IEnumerable<string> JsonFields() =>
    [
        .. s_jsonTypes.SelectMany(json => Fields(json.Type, $"json {json.Command}: ")),
        .. from source in s_jsonSources
           from key in Matches(AssignedKey(), $"BfsClient/Commands/{source.File}")
           select $"json {source.Command}: {key}",
    ];

    private static IEnumerable<string> Fields(JsonTypeInfo type, string path)
    {
        JsonSerializerOptions options = type.Options;
        if (Nullable.GetUnderlyingType(type.Type) is { } value)
        {
            return Fields(options.GetTypeInfo(value), path);
        }
        return type.Kind switch
        {
            JsonTypeInfoKind.Object => type.Properties.Where(one => one.Get is not null)
                .SelectMany(one => Fields(options.GetTypeInfo(one.PropertyType), $"{path}.{one.Name}")),
            JsonTypeInfoKind.Enumerable => Fields(options.GetTypeInfo(type.ElementType!), path + "[]"),
            JsonTypeInfoKind.Dictionary => Fields(options.GetTypeInfo(type.ElementType!), path + ".*"),
            _ => [$"{path} {type.Type.Name}"],
        };
    }

    private static IEnumerable<string> Metrics() =>
        from Match sample in Series().Matches(ClusterMetrics.Write(Samples.After(10)))
        let labels = sample.Groups["label"].Captures.Select(label => label.Value)
        select $"metric {sample.Groups["name"].Value} {string.Join(',', labels)}".TrimEnd();

    private static IEnumerable<string> Matches(Regex pattern, string file) =>
        pattern.Matches(File.ReadAllText(Path.Combine(Repository.Root, file))).Select(match => match.Groups[1].Value);

    [GeneratedRegex("\"([a-z_]+)\"")]
    private static partial Regex QuotedWord();

    [GeneratedRegex("""\["(\w+)"\] =""")]
    private static partial Regex AssignedKey();

    [GeneratedRegex("""^(?<name>\w+)(\{((?<label>\w+)="([^"\\]|\\.)*",?)*\})? """, RegexOptions.Multiline)]
    private static partial Regex Series();
}
