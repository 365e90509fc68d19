using System.Text.Json.Serialization;

namespace BfsClient.Mount.Statistics;

/// <summary>Why a call waits.</summary>
[JsonConverter(typeof(JsonStringEnumConverter<WaitCause>))]
internal enum WaitCause
{
    /// <summary>The replicas are up, and no more is known.</summary>
    [JsonStringEnumMemberName("replicas")]
    Replicas,

    [JsonStringEnumMemberName("no-quorum")]
    NoQuorum,

    [JsonStringEnumMemberName("view-change")]
    ViewChange,

    [JsonStringEnumMemberName("lock")]
    Lock,

    /// <summary>Another mount has the delegation, which is being recalled.</summary>
    [JsonStringEnumMemberName("delegation")]
    Delegation,

    [JsonStringEnumMemberName("disks")]
    Disks,

    /// <summary>Too much is dirty.</summary>
    [JsonStringEnumMemberName("backpressure")]
    Backpressure,

    /// <summary>No request is in flight: the call waits for the kernel, or for another call.</summary>
    [JsonStringEnumMemberName("local")]
    Local,
}

internal static class WaitCauses
{
    /// <summary>
    /// The words that follow "it waits". Unlike a call's reason, they name no file, process or machine.
    /// </summary>
    public static string Subject(this WaitCause cause) => cause switch
    {
        WaitCause.NoQuorum => "for a quorum",
        WaitCause.ViewChange => "for the view change",
        WaitCause.Lock => "for a lock",
        WaitCause.Delegation => "for the delegation",
        WaitCause.Disks => "for the replicas' disks",
        WaitCause.Backpressure => "for earlier writes",
        WaitCause.Local => "within the mount",
        _ => "for the replicas",
    };
}
