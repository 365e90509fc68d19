namespace BfsCore.Net.Calls;

/// <summary>The ways in which a test can make a replica lie.</summary>
[Flags]
internal enum Lies
{
    None = 0,

    /// <summary>Authentic replies with a wrong result.</summary>
    Replies = 1,

    /// <summary>Wrong results behind the right digest.</summary>
    Results = 2,

    /// <summary>Wrong pages and META-DATA in state transfers.</summary>
    Pages = 4,

    /// <summary>COMMITs for a batch that nobody proposed.</summary>
    Votes = 8,

    /// <summary>CHECKPOINTs with a wrong digest.</summary>
    Checkpoints = 16,

    /// <summary>A copy with wrong MACs of each status message and COMMIT.</summary>
    Forgeries = 32,

    /// <summary>Wrong data in the fragments that it serves and passes on.</summary>
    Fragments = 64,

    /// <summary>Receipts for fragments that it has not stored.</summary>
    Receipts = 128,

    /// <summary>No fragments and no receipts.</summary>
    Withholding = 256,
}
