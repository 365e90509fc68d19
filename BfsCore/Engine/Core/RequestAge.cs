namespace BfsCore.Engine.Core;

/// <summary>How long a signed request has waited at a backup in the current view.</summary>
/// <param name="sinceMicros">When the signed copy arrived, or the view began.</param>
internal struct RequestAge(long sinceMicros)
{
    public long SinceMicros { get; } = sinceMicros;

    /// <summary>The whole wait, as far as this replica was able to observe the primary.</summary>
    public long TotalMicros { get; set; }

    /// <summary>The part of it for which the primary has no excuse.</summary>
    public long UnexcusedMicros { get; set; }

    /// <summary>That part when the request was last relayed to the primary.</summary>
    public long RemindedMicros { get; set; }

    /// <summary>When the primary first proposed a batch that had room for the request, and left it out.</summary>
    public long? PassedOverMicros { get; set; }

    /// <summary>The part of the wait in which the log had room, but no next batch was ready for a vote.</summary>
    public long IdleMicros { get; set; }

    /// <summary>The part of that in which the next batch was proposed, but one of its requests was missing.</summary>
    public long IncompleteMicros { get; set; }
}
