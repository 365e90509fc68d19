using System.Security.Cryptography;
using System.Text.Json.Serialization;
using BfsCore;
using BfsCore.Net.Calls;

namespace BfsDrive.Sessions;

/// <summary>
/// Asks the replicas who uses the drive. Their hosts answer, not the file service: the query is not ordered, needs no
/// quorum, and recalls no delegation.
/// </summary>
internal static class SessionQuery
{
    /// <summary>For the further parts of a long report. This bounds what a slow liar can cost.</summary>
    private const int RestTimeouts = 3;

    /// <summary>Without locks, hosts and addresses.</summary>
    public static Question<NoArguments, SessionReport> Sessions { get; } =
        new(Topic.Sessions, SessionJson.Default, (report, config) => report.Bounded(config))
        {
            MaxBytes = config => SessionReport.MaxBytes(config.Clients.Count, forMember: false),
            RestTimeouts = RestTimeouts,
        };

    /// <summary>The answer is a sealed <see cref="SessionReport"/>.</summary>
    public static Question<MemberCall, byte[]> MemberSessions { get; } =
        ForMembers(Topic.MemberSessions, config => SessionReport.MaxBytes(config.Clients.Count, forMember: true));

    /// <summary>The answer is a sealed <see cref="SnapshotReport"/>.</summary>
    public static Question<MemberCall, byte[]> Snapshots { get; } =
        ForMembers(Topic.Snapshots, _ => SnapshotReport.MaxBytes);

    /// <summary>The contents are a <see cref="BfsDrive.Sessions.Beacon"/>, and there is no answer.</summary>
    public static Question<MemberCall, byte[]> Beacon { get; } = ForMembers(Topic.Beacon, _ => 0);

    /// <param name="timeout">How long to wait for a replica that does not answer.</param>
    /// <param name="ticket">Without one, the answer has no locks, hosts or addresses.</param>
    /// <returns>Null if no correct replica is sure to have answered.</returns>
    public static async Task<DriveSessions?> AskAsync(ClusterConfig config, TimeSpan timeout,
        SessionTicket? ticket = null)
    {
        IEnumerable<SessionReport?> reports = ticket is null
            ? await Sessions.AskAllAsync(config, timeout).ConfigureAwait(false)
            : (await AskAllAsync<SessionReport>(MemberSessions, config, timeout, ticket).ConfigureAwait(false))
                .Select(report => report?.Bounded(config));
        return DriveSessions.Merge([.. reports.OfType<SessionReport>()], config.Quorums);
    }

    /// <returns>Null unless a quorum lists the same snapshots.</returns>
    public static async Task<SnapshotReport?> AskForSnapshotsAsync(ClusterConfig config, TimeSpan timeout,
        SessionTicket ticket)
    {
        SnapshotReport?[] reports =
            await AskAllAsync<SnapshotReport>(Snapshots, config, timeout, ticket).ConfigureAwait(false);
        return SnapshotReport.Merge([.. reports.OfType<SnapshotReport>().Where(report => report.IsWellFormed())],
            config.Quorums);
    }

    public static byte[] Seal<T>(T value, CallCipher cipher, MemberCall call, Topic topic) =>
        cipher.Seal(CallJson.Write(SessionJson.Default, value), call.ContextOf(topic));

    /// <summary>Accepts any bytes; null unless they are authentic, and such a value.</summary>
    public static T? Open<T>(byte[]? bytes, CallCipher cipher, MemberCall call, Topic topic) where T : class =>
        cipher.Open(bytes, call.ContextOf(topic)) is { } json
            && CallJson.TryRead(SessionJson.Default, json, out T? value) ? value : null;

    private static Task<T?[]> AskAllAsync<T>(Question<MemberCall, byte[]> question, ClusterConfig config,
        TimeSpan timeout, SessionTicket ticket) where T : class
    {
        var call = new MemberCall(ticket.Bytes.ToArray(),
            BitConverter.ToUInt64(RandomNumberGenerator.GetBytes(sizeof(ulong))));
        return Task.WhenAll(config.Replicas.Select(async replica => ticket.CipherFor(replica) is { } cipher
            ? Open<T>(await question.AskAsync(config, replica, timeout, call).ConfigureAwait(false), cipher, call,
                question.Topic)
            : null));
    }

    private static Question<MemberCall, byte[]> ForMembers(Topic topic, Func<ClusterConfig, int> maxPlainBytes) =>
        new(topic, SessionJson.Default, (answer, _) => answer)
        {
            // Base64 takes four bytes for three.
            MaxBytes = config => (maxPlainBytes(config) * 4 / 3) + (2 * CallCipher.OverheadBytes),
            RestTimeouts = RestTimeouts,
        };
}

[JsonSourceGenerationOptions(DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingDefault,
    IgnoreReadOnlyProperties = true, Converters = [typeof(SnapshotListJson)])]
[JsonSerializable(typeof(NoArguments))]
[JsonSerializable(typeof(MemberCall))]
[JsonSerializable(typeof(Beacon))]
[JsonSerializable(typeof(SessionReport))]
[JsonSerializable(typeof(SnapshotReport))]
internal sealed partial class SessionJson : JsonSerializerContext;
