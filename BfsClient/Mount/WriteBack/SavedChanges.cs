using System.Text.Json;
using System.Text.Json.Serialization;
using BfsClient.Mount.Cache;
using BfsDrive.Protocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>Persistent storage for one client's undelivered changes.</summary>
internal interface IChangeStore
{
    /// <summary>What earlier mounts have saved.</summary>
    SavedChanges Earlier { get; }

    /// <summary>Replaces the saved changes, and returns when the new ones are durable.</summary>
    /// <exception cref="IOException">The disk refuses it.</exception>
    void Write(SavedChanges changes);
}

/// <summary>
/// Changes that a mount has acknowledged and could not deliver (docs/reference/configuration.md, "Files"). They are as
/// the replicas would get them, so those of encrypted directories have only ciphertext.
/// </summary>
/// <param name="First">
/// The number of the first of <paramref name="Queued"/>, some of which may have executed; null if it is unknown.
/// </param>
/// <param name="Refused">The changes without a number, such as those for which no conflict file could be
/// created.</param>
internal sealed record SavedChanges(uint? First, SavedChange[] Queued, SavedChange[] Refused)
{
    public static SavedChanges None { get; } = new(null, [], []);

    /// <exception cref="JsonException">The content is damaged.</exception>
    public static SavedChanges Parse(byte[] content) =>
        JsonSerializer.Deserialize(content, SavedChangesJson.Default.SavedChanges) ?? throw new JsonException();

    /// <summary>How many acknowledged changes there are.</summary>
    [JsonIgnore]
    public int Count => Queued.Concat(Refused).Count(change => change.Operation.Length > 0);

    public byte[] Encode() => JsonSerializer.SerializeToUtf8Bytes(this, SavedChangesJson.Default.SavedChanges);
}

/// <summary>The stored form of a <see cref="LateChange"/>.</summary>
internal sealed record SavedChange(byte[] Operation, long TimeNanos, long BaseNanos, ulong Created, ulong SizeBytes,
    EncryptionMark Mark, bool IsNameless, SavedStep[] Path, bool IsHeldBack)
{
    public static SavedChange Of(LateChange change) => new(change.Encode().Operation.ToArray(), change.TimeNanos,
        change.BaseNanos, change.Created.Packed, change.Before.SizeBytes, change.Before.Mark, change.Before.IsNameless,
        [.. change.Path.Select(step => new SavedStep(step.Directory.Packed, step.Mark, step.Name))], change.IsHeldBack);

    public LateChange Load()
    {
        FileBefore before = new(SizeBytes, Mark, IsNameless);
        LateChange change = new(new EncodedChange(TimeNanos, FileHandle.Unpack(Created), Operation, before), BaseNanos)
        {
            Path = [.. Path.Select(step => new PathStep(FileHandle.Unpack(step.Directory), step.Mark, step.Name))],
            IsHeldBack = IsHeldBack,
        };
        change.MarkSaved();
        return change;
    }
}

/// <summary>The stored form of a <see cref="PathStep"/>.</summary>
internal sealed record SavedStep(ulong Directory, EncryptionMark Mark, byte[] Name);

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase, IgnoreReadOnlyProperties = true,
    RespectNullableAnnotations = true, RespectRequiredConstructorParameters = true)]
[JsonSerializable(typeof(SavedChanges))]
internal sealed partial class SavedChangesJson : JsonSerializerContext;
