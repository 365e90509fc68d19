using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using BfsCore.Crypto;
using BfsCore.Membership;
using BfsCore.Model;
using BfsCore.Model.Configuration;
using BfsCore.Platform;
using BfsCore.Storage;

namespace BfsCore.Hosting;

/// <summary>
/// The cluster file: the JSON configuration that all replicas and clients must agree on. Every machine has the same
/// file. It holds no private key. Read access lets one decrypt membership messages; write access lets one take over the
/// machine's view of the cluster.
/// </summary>
public static class ClusterFile
{
    /// <summary>
    /// The version of the file's layout, and of the message and disk formats that have no version of their own. Any
    /// other value is refused. In 2, digests of operations and results are built from page digests.
    /// </summary>
    public const int Format = 2;

    /// <summary>The drive has space for the open files of this many clients.</summary>
    internal const int MaxClients = ClientPlaces.MaxPlaces;

    /// <summary>
    /// A STATUS message has two bits for each batch of the log, and could not be sent for a larger one.
    /// </summary>
    private const int MaxLogSize = 1 << 18;

    private const int MaxFileBytes = 1 << 20;
    private const string DiskText = "disk", MemoryText = "memory";

    private static readonly JsonDocumentOptions Options = new()
    {
        CommentHandling = JsonCommentHandling.Skip,
        AllowTrailingCommas = true,
        MaxDepth = 8,
    };

    /// <summary>
    /// Reads and validates a cluster file, with the listen addresses and membership changes beside it.
    /// </summary>
    /// <exception cref="ClusterFileException">It is missing, damaged or inconsistent.</exception>
    public static ClusterConfig Read(string path)
    {
        byte[] bytes = ReadBytes(path);
        try
        {
            ClusterConfig config = Parse(ToUtf8(bytes));
            var directory = new ClusterDirectory(Path.GetDirectoryName(Path.GetFullPath(path))!);
            if (ListenFile.Read(directory) is { Count: > 0 } addresses)
            {
                config = config.ListeningAt(addresses);
            }
            if (MemberFiles.Read(directory.Path, config) is { Count: > 0 } changes)
            {
                config = config.After(changes);
            }
            return config.With(RegistryFiles.Read(directory, config));
        }
        catch (Exception e) when (e is FormatException or JsonException or InvalidOperationException
            or DecoderFallbackException)
        {
            // The last two: text that is not valid Unicode.
            throw new ClusterFileException(
                $"{path}: {e.Message}; correct the file, or copy it again from another machine of the cluster", e);
        }
    }

    /// <returns>Null where <see cref="Read"/> would refuse the file.</returns>
    internal static ClusterConfig? TryRead(string path)
    {
        try
        {
            return Read(path);
        }
        catch (ClusterFileException)
        {
            return null;
        }
    }

    /// <summary>Writes a cluster file. The configuration must be valid.</summary>
    /// <exception cref="IOException">The file cannot be written.</exception>
    public static void Write(string path, ClusterConfig config)
    {
        BfsAssert.That(FirstProblem(config) == null);
        DurableFile.Replace(path, Serialize(config));
    }

    /// <summary>The fields in which the files of two configurations differ.</summary>
    internal static IEnumerable<string> ChangedFields(ClusterConfig before, ClusterConfig after)
    {
        (JsonObject first, JsonObject second) = (Fields(before), Fields(after));
        return first.Concat(second).Select(field => field.Key).Distinct()
            .Where(name => !JsonNode.DeepEquals(first[name], second[name]));

        static JsonObject Fields(ClusterConfig config) => JsonNode.Parse(Serialize(config))!.AsObject();
    }

    /// <summary>The cluster file of a configuration: its founding values, without any change.</summary>
    internal static byte[] Serialize(ClusterConfig config)
    {
        using var stream = new MemoryStream();
        // The cluster's fingerprint is the digest of these bytes, so they must be the same on Windows.
        using (var json = new Utf8JsonWriter(stream, new JsonWriterOptions { Indented = true, NewLine = "\n" }))
        {
            WriteConfig(json, config.Changes.Count > 0 ? config.After([]) : config);
        }
        stream.WriteByte((byte)'\n');
        return stream.ToArray();
    }

    private static byte[] ReadBytes(string path)
    {
        try
        {
            if (!File.Exists(path))
            {
                throw new ClusterFileException(
                    $"{path}: no such cluster file; " + (OperatingSystem.IsWindows()
                        ? "join a cluster with: bfs join INVITATION"
                        : $"make a cluster with: bfs cluster init --cluster {Path.GetDirectoryName(path)}, or join "
                            + "one with: bfs join INVITATION"));
            }
            return SmallFile.Read(path, MaxFileBytes) ?? throw new ClusterFileException(
                $"{path}: larger than {MaxFileBytes} bytes, or no regular file; this is not a cluster file");
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new ClusterFileException($"{path}: cannot be read: {e.Message}", e);
        }
    }

    /// <summary>Windows editors write a byte order mark, and PowerShell writes UTF-16.</summary>
    private static byte[] ToUtf8(byte[] text)
    {
        UTF8Encoding strict = new(encoderShouldEmitUTF8Identifier: true, throwOnInvalidBytes: true);
        using StreamReader reader = new(new MemoryStream(text), strict);
        return Encoding.UTF8.GetBytes(reader.ReadToEnd());
    }

    /// <summary>Accepts any bytes; null unless they are a valid cluster file.</summary>
    internal static ClusterConfig? TryParse(ReadOnlyMemory<byte> bytes)
    {
        try
        {
            return Parse(bytes);
        }
        catch (Exception e) when (e is FormatException or JsonException or InvalidOperationException)
        {
            return null;
        }
    }

    internal static ClusterConfig Parse(ReadOnlyMemory<byte> bytes)
    {
        using JsonDocument document = JsonDocument.Parse(bytes, Options);
        var fields = new JsonFields(document.RootElement, "");
        int format = fields.Number("format");
        if (format != Format)
        {
            throw fields.Invalid("format", $"is {format}, and this version of BFS reads format {Format}");
        }
        var defaults = new ClusterConfig { Replicas = [], Clients = [] };
        var config = new ClusterConfig
        {
            Mode = ReadMode(fields),
            Tolerates = ReadFaultModel(fields),
            Replicas = fields.Objects("replicas", ReadReplica),
            Clients = WithSpares(fields.Objects("clients", ReadClient),
                fields.Number("spareClients", 0, MaxClients, 0)),
            Administrators = ReadAdministrators(fields),
            MulticastGroup = fields.OptionalText("multicastGroup"),
            Encryption = ReadEncryption(fields),
            Data = ReadData(fields),
            DatagramBytes = fields.Number("datagramBytes", defaults.DatagramBytes),
            CheckpointPeriod = fields.Number("checkpointPeriod", defaults.CheckpointPeriod),
            LogSize = fields.Number("logSize", defaults.LogSize),
            WindowSize = fields.Number("windowSize", defaults.WindowSize),
            InlineThresholdBytes = fields.Number("inlineThresholdBytes", defaults.InlineThresholdBytes),
            DigestReplyThresholdBytes = fields.Number("digestReplyThresholdBytes", defaults.DigestReplyThresholdBytes),
            MaxBatchRequests = fields.Number("maxBatchRequests", defaults.MaxBatchRequests),
            MaxBatchInlineBytes = fields.Number("maxBatchInlineBytes", defaults.MaxBatchInlineBytes),
            SlotsPerClient = fields.Number("slotsPerClient", defaults.SlotsPerClient),
            ReadOnlyOptimization = fields.Flag("readOnlyOptimization", defaults.ReadOnlyOptimization),
            PreferredQuorums = fields.Flag("preferredQuorums", defaults.PreferredQuorums),
            TentativeExecution = fields.Flag("tentativeExecution", defaults.TentativeExecution),
            PiggybackCommits = fields.Flag("piggybackCommits", defaults.PiggybackCommits),
            Durability = ReadDurability(fields, defaults.Durability),
            SyncVotes = fields.Flag("syncVotes", defaults.SyncVotes),
            MaxClockSkewMillis = fields.Number("maxClockSkewMillis", defaults.MaxClockSkewMillis),
            ServiceStateBytes = fields.LongNumber("serviceStateBytes", defaults.ServiceStateBytes),
            Origin = ReadOrigin(fields),
            OwnerUid = fields.UnsignedNumber("ownerUid", defaults.OwnerUid),
            OwnerGid = fields.UnsignedNumber("ownerGid", defaults.OwnerGid),
            SharedRoot = fields.Flag("sharedRoot", defaults.SharedRoot),
            FirstVersion = fields.Number("firstVersion", 0, ProtocolVersion.Latest, 0),
            ViewChangeTimeoutMillis = fields.Number("viewChangeTimeoutMillis", defaults.ViewChangeTimeoutMillis),
            ViewRotationCheckpoints = fields.Number("viewRotationCheckpoints", defaults.ViewRotationCheckpoints),
            ScrubPagesPerSecond = fields.Number("scrubPagesPerSecond", defaults.ScrubPagesPerSecond),
            ScrubHours = fields.Number("scrubHours", defaults.ScrubHours),
            TransferMegabytesPerSecond =
                fields.Number("transferMegabytesPerSecond", defaults.TransferMegabytesPerSecond),
            KeyRefreshMillis = fields.Number("keyRefreshMillis", defaults.KeyRefreshMillis),
            WatchdogSeconds = fields.Number("watchdogSeconds", defaults.WatchdogSeconds),
            RecoveryAlarmSeconds = fields.Number("recoveryAlarmSeconds", defaults.RecoveryAlarmSeconds),
        };
        fields.End();
        return FirstProblem(config) is { } problem ? throw new FormatException(problem) : config;
    }

    private static ClusterMode ReadMode(JsonFields fields) => fields.Text("mode") switch
    {
        "bft" => ClusterMode.Bft,
        "bft-pk" => ClusterMode.BftPk,
        "no-rep" => ClusterMode.NoRep,
        string other => throw fields.Invalid("mode", $"must be \"bft\", \"bft-pk\" or \"no-rep\", not \"{other}\""),
    };

    private static FaultModel ReadFaultModel(JsonFields fields) =>
        fields.OptionalText("tolerates") is not { } name ? FaultModel.Byzantine
        : FaultModels.Parse(name) ?? throw fields.Invalid("tolerates",
            $"must be \"{FaultModels.Byzantine}\" or \"{FaultModels.Crashes}\", not \"{name}\"");

    private static Durability ReadDurability(JsonFields fields, Durability usual) =>
        fields.OptionalText("durability") switch
        {
            null => usual,
            DiskText => Durability.Disk,
            MemoryText => Durability.Memory,
            string other => throw fields.Invalid("durability",
                $"must be \"{DiskText}\" or \"{MemoryText}\", not \"{other}\""),
        };

    private static DataLayout ReadData(JsonFields fields) =>
        fields.OptionalText("data") is not { } name ? DataLayout.Pages
        : DataLayouts.Parse(name)
            ?? throw fields.Invalid("data", $"must be \"copies\", \"coded\" or \"pages\", not \"{name}\"");

    private static Encryption ReadEncryption(JsonFields fields) => fields.OptionalText("encryption") switch
    {
        null or "auto" => Encryption.Auto,
        "always" => Encryption.Always,
        "never" => Encryption.Never,
        string other => throw fields.Invalid("encryption",
            $"must be \"auto\", \"always\" or \"never\", not \"{other}\""),
    };

    private static Origin? ReadOrigin(JsonFields fields) => !fields.Has("originCluster") ? null : new Origin(
        ReadDigest(fields, "originCluster"), ReadDigest(fields, "originState"), fields.LongNumber("layoutBytes", 0));

    private static Digest ReadDigest(JsonFields fields, string name) =>
        Convert.FromHexString(fields.Text(name)) is { Length: Digest.SizeBytes } bytes ? Digest.Read(bytes)
            : throw fields.Invalid(name, "must have 64 hexadecimal digits");

    private static ReplicaInfo ReadReplica(JsonFields fields)
    {
        var replica = new ReplicaInfo(new ReplicaId(fields.Number("id")), fields.Text("host"),
            fields.Number("port", 1, 65_535), ReadPublicKey(fields));
        if (string.IsNullOrWhiteSpace(replica.Host))
        {
            throw fields.Invalid("host", "must name a machine");
        }
        if (replica.Host.Any(char.IsControl))
        {
            throw fields.Invalid("host", "must not contain control characters");
        }
        return replica;
    }

    private static ClientInfo ReadClient(JsonFields fields) =>
        new(new ClientId(fields.Number("id")), fields.Text("name"),
        ReadPublicKey(fields), fields.Flag("rootSquash", false), fields.Numbers("allowedUids"))
        {
            AllowedGids = fields.Numbers("allowedGids"),
            Subdirectory = fields.OptionalText("subdir") ?? "",
        };

    private static Administrators ReadAdministrators(JsonFields fields)
    {
        if (!fields.Has("administrators"))
        {
            return fields.Has("administrator")
                ? Administrators.Single(ReadPublicKey(fields, "administrator")) : Administrators.None;
        }
        if (fields.Has("administrator"))
        {
            throw fields.Invalid("administrator", "cannot stand beside administrators");
        }
        var administrators = new Administrators(
            fields.Objects("administrators", one => new Administrator(one.Text("name"), ReadPublicKey(one))),
            fields.Number("signatures"));
        return administrators.FirstProblem() is { } problem ? throw new FormatException(problem) : administrators;
    }

    /// <summary>Appends the placeholders for clients that are added later.</summary>
    private static IReadOnlyList<ClientInfo> WithSpares(IReadOnlyList<ClientInfo> clients, int spare) =>
        clients.Count + spare > MaxClients
            ? throw new FormatException($"clients and spareClients must be {MaxClients} at most together")
            : [.. clients, .. Enumerable.Range(Limits.FirstClientId + clients.Count, spare).Select(id =>
                new ClientInfo(new ClientId(id), "", default, RootSquash: false, []))];

    private static byte[] ReadPublicKey(JsonFields fields, string name = "publicKey")
    {
        byte[] point = fields.Base64(name);
        try
        {
            if (PublicKeys.ParsePoint(point) is { } parameters)
            {
                P256.Signer(parameters).Dispose();
                return point;
            }
        }
        catch (CryptographicException)
        {
            // Not on the curve: the same message as for other bytes.
        }
        throw fields.Invalid(name,
            $"must be a P-256 public key: an uncompressed point of {PublicKeys.PointBytes} bytes");
    }

    /// <summary><see cref="ClusterConfig.FirstProblem"/>, and the checks that apply only to a file.</summary>
    private static string? FirstProblem(ClusterConfig config)
    {
        if (config.FirstProblem() is { } problem)
        {
            return problem;
        }
        if (config.Mode != ClusterMode.NoRep && config.LogSize > MaxLogSize)
        {
            return $"logSize must be at most {MaxLogSize}, not {config.LogSize}";
        }
        var addresses = new HashSet<(string, int)>();
        foreach (ReplicaInfo replica in config.Replicas)
        {
            if (!addresses.Add((replica.Host, replica.Port)))
            {
                return $"two replicas have the address {replica.Host}, port {replica.Port}";
            }
        }
        return config.Founding.Clients.All(IsSpare) && (!config.HasAdministrators || config.Clients.Count == 0)
            ? "there must be at least one client, or a spare one and an administrator" : null;
    }

    private static void WriteConfig(Utf8JsonWriter json, ClusterConfig config)
    {
        json.WriteStartObject();
        json.WriteNumber("format", Format);
        json.WriteString("mode", config.Mode switch
        {
            ClusterMode.NoRep => "no-rep",
            ClusterMode.BftPk => "bft-pk",
            _ => "bft",
        });
        if (config.Tolerates != FaultModel.Byzantine)
        {
            // Earlier builds refuse a field that they do not know, and so cannot count with the wrong quorums.
            json.WriteString("tolerates", config.Tolerates.Name());
        }
        json.WriteNumber("serviceStateBytes", config.ServiceStateBytes);
        if (config.Origin is { } origin)
        {
            json.WriteString("originCluster", origin.Cluster.ToString());
            json.WriteString("originState", origin.Root.ToString());
            json.WriteNumber("layoutBytes", origin.LayoutBytes);
        }
        json.WriteNumber("ownerUid", config.OwnerUid);
        json.WriteNumber("ownerGid", config.OwnerGid);
        if (config.SharedRoot)
        {
            // Earlier builds refuse a field that they do not know.
            json.WriteBoolean("sharedRoot", true);
        }
        if (config.FirstVersion > 0)
        {
            json.WriteNumber("firstVersion", config.FirstVersion);
        }
        json.WriteNumber("checkpointPeriod", config.CheckpointPeriod);
        json.WriteNumber("logSize", config.LogSize);
        json.WriteNumber("windowSize", config.WindowSize);
        json.WriteNumber("slotsPerClient", config.SlotsPerClient);
        json.WriteNumber("inlineThresholdBytes", config.InlineThresholdBytes);
        json.WriteNumber("digestReplyThresholdBytes", config.DigestReplyThresholdBytes);
        json.WriteNumber("maxBatchRequests", config.MaxBatchRequests);
        json.WriteNumber("maxBatchInlineBytes", config.MaxBatchInlineBytes);
        json.WriteBoolean("readOnlyOptimization", config.ReadOnlyOptimization);
        json.WriteBoolean("preferredQuorums", config.PreferredQuorums);
        json.WriteBoolean("tentativeExecution", config.TentativeExecution);
        json.WriteBoolean("piggybackCommits", config.PiggybackCommits);
        json.WriteString("durability", config.Durability == Durability.Disk ? DiskText : MemoryText);
        if (config.SyncVotes)
        {
            // Earlier releases refuse a field that they do not know.
            json.WriteBoolean("syncVotes", true);
        }
        json.WriteNumber("viewChangeTimeoutMillis", config.ViewChangeTimeoutMillis);
        json.WriteNumber("viewRotationCheckpoints", config.ViewRotationCheckpoints);
        json.WriteNumber("scrubPagesPerSecond", config.ScrubPagesPerSecond);
        // Earlier releases refuse a field that they do not know, and their clusters keep their fingerprints.
        if (config.ScrubHours != ClusterConfig.DefaultScrubHours)
        {
            json.WriteNumber("scrubHours", config.ScrubHours);
        }
        if (config.TransferMegabytesPerSecond != 0)
        {
            json.WriteNumber("transferMegabytesPerSecond", config.TransferMegabytesPerSecond);
        }
        if (config.Data != DataLayout.Pages)
        {
            json.WriteString("data", config.Data.Name());
        }
        json.WriteNumber("keyRefreshMillis", config.KeyRefreshMillis);
        json.WriteNumber("watchdogSeconds", config.WatchdogSeconds);
        json.WriteNumber("recoveryAlarmSeconds", config.RecoveryAlarmSeconds);
        json.WriteNumber("maxClockSkewMillis", config.MaxClockSkewMillis);
        json.WriteNumber("datagramBytes", config.DatagramBytes);
        json.WriteString("multicastGroup", config.MulticastGroup);
        json.WriteString("encryption", JsonNamingPolicy.CamelCase.ConvertName(config.Encryption.ToString()));
        WriteObjects(json, "replicas", config.Founding.Replicas, replica =>
        {
            json.WriteNumber("id", replica.Id.Value);
            json.WriteString("host", replica.Host);
            json.WriteNumber("port", replica.Port);
            json.WriteBase64String("publicKey", replica.PublicKey.Span);
        });
        WriteClients(json, config);
        json.WriteEndObject();
    }

    private static bool IsSpare(ClientInfo client) => client.PublicKey.IsEmpty && client.Name.Length == 0;

    private static void WriteNumbers(Utf8JsonWriter json, string name, IReadOnlyList<uint> numbers)
    {
        json.WriteStartArray(name);
        foreach (uint number in numbers)
        {
            json.WriteNumberValue(number);
        }
        json.WriteEndArray();
    }

    private static void WriteObjects<T>(Utf8JsonWriter json, string name, IEnumerable<T> items, Action<T> writeFields)
    {
        json.WriteStartArray(name);
        foreach (T item in items)
        {
            json.WriteStartObject();
            writeFields(item);
            json.WriteEndObject();
        }
        json.WriteEndArray();
    }

    private static void WriteAdministrators(Utf8JsonWriter json, Administrators administrators)
    {
        if (administrators.Keys is [{ Name: Administrators.DefaultName } only])
        {
            // The form that earlier builds read.
            json.WriteBase64String("administrator", only.PublicKey.Span);
            return;
        }
        WriteObjects(json, "administrators", administrators.Keys, administrator =>
        {
            json.WriteString("name", administrator.Name);
            json.WriteBase64String("publicKey", administrator.PublicKey.Span);
        });
        json.WriteNumber("signatures", administrators.Threshold);
    }

    private static void WriteClients(Utf8JsonWriter json, ClusterConfig config)
    {
        if (config.HasAdministrators)
        {
            json.WriteNumber("spareClients", config.Founding.Clients.Count(IsSpare));
            WriteAdministrators(json, config.Founding.Administrators);
        }
        WriteObjects(json, "clients", config.Founding.Clients.Where(c => !IsSpare(c)), client =>
        {
            json.WriteNumber("id", client.Id.Value);
            json.WriteString("name", client.Name);
            json.WriteBoolean("rootSquash", client.RootSquash);
            WriteNumbers(json, "allowedUids", client.AllowedUids);
            if (client.AllowedGids.Count > 0)
            {
                // Earlier builds refuse a field that they do not know.
                WriteNumbers(json, "allowedGids", client.AllowedGids);
            }
            if (client.IsConfined)
            {
                json.WriteString("subdir", client.Subdirectory);
            }
            json.WriteBase64String("publicKey", client.PublicKey.Span);
        });
    }
}
