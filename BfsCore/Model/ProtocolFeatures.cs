namespace BfsCore.Model;

/// <summary>
/// The protocol version that brought each change of the engine (docs/internals/membership.md, "Versions").
/// </summary>
internal static class ProtocolFeatures
{
    /// <summary>The service does background work when replicas report their space.</summary>
    public const int BackgroundWork = 2;

    /// <summary>A replica's request names its incarnation, and is not executed for another.</summary>
    public const int Incarnations = 8;

    /// <summary>Replies carry a verifier, from which clients detect lost operations.</summary>
    public const int Verifiers = 8;

    /// <summary>Replicas send CREDIT, by which the primary paces writers.</summary>
    public const int Credits = 8;

    /// <summary>Dates and timeouts have agreed times of their own.</summary>
    public const int SeparateClocks = 8;

    /// <summary>Changes of other kinds than of members, with several signatures, or with a client's groups.</summary>
    public const int ExtendedChanges = 8;

    /// <summary>A client whose addition is not in the state is refused like a revoked one.</summary>
    public const int RefusesNonMembers = 8;

    /// <summary>Requests above <see cref="Limits.MaxOperationBytes"/>, if the service takes them.</summary>
    public const int BulkRequests = 8;

    /// <summary>All votes carry receipts, which their MACs cover.</summary>
    public const int Receipts = 9;

    /// <summary>A size takes effect only with a quorum's statements that it has room for it.</summary>
    public const int Reservations = 9;

    /// <summary>Replicas whose saves keep up ask for large steps of background work.</summary>
    public const int LargeSteps = 9;

    /// <summary>A primary that has not heard a vote of every backup makes proposals that it can revoke.</summary>
    public const int RevocableProposals = 9;

    /// <summary>A change may set scrubHours and transferMegabytesPerSecond.</summary>
    public const int BackgroundSettings = 9;

    /// <summary>Large files may be stored in chunks, and a change may set data.</summary>
    public const int Chunks = 9;

    /// <summary>
    /// The places of revoked clients are reused. Clients may be confined or ephemeral, the state has a registry of
    /// those that take a place by themselves, and a change may be movable.
    /// </summary>
    public const int ReusedPlaces = 9;
}
