namespace BfsClient.Mount.Rpc;

/// <summary>
/// Identifies one call of a front end, so that its operations can be cancelled when the caller is interrupted. A call
/// may have many operations in flight.
/// </summary>
internal class CallToken
{
    /// <summary>The caller has given up: operations that were not sent yet fail with EINTR.</summary>
    public bool Interrupted { get; set; }

    /// <summary>Its caller got a signal.</summary>
    public bool Signalled { get; set; }

    /// <summary>Any signal may end it, not only one that kills its caller.</summary>
    public bool EndsWithSignal { get; set; }

    /// <summary>The call succeeds on its file even if another mount has removed it since the lookup.</summary>
    public bool AcceptsRemoved { get; set; }
}
