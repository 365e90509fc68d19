using BfsCore;

namespace BfsDrive.Protocol;

/// <summary>What a Delegate asks for (docs/internals/file-protocol.md, "Partial delegations").</summary>
internal enum DelegationRequest : byte
{
    /// <summary>Only the whole drive will do: all that mounts of earlier releases know.</summary>
    WholeDrive = 0,

    /// <summary>The whole drive if the client is alone, or else the listed inodes.</summary>
    Begin = 1,

    /// <summary>More inodes for the delegation that the client has. Refused if that has ended.</summary>
    Extend = 2,
}

/// <summary>Flags and bounds of partial delegations, which cover some inodes instead of the whole drive.</summary>
internal static class DelegationWire
{
    /// <summary>A flag in the free blocks of Delegate's result: the delegation is partial.</summary>
    public const ulong IsPartial = 1UL << 60;

    /// <summary>
    /// A flag in an operation's code: after the header comes the count of the client's changes that must have executed
    /// before it (docs/internals/file-protocol.md, "Counted changes").
    /// </summary>
    public const FileOp Counted = (FileOp)0x8000;

    /// <summary>The argument of a CountChanges that moves the count to unused numbers first.</summary>
    public const byte NewNumbers = 1;

    /// <summary>A holder that has been recalled loses its delegation if it sends nothing for this long.</summary>
    public const int SilenceSeconds = 10;

    /// <summary>It loses the delegation after this long in any case.</summary>
    public const int RecallSeconds = 60;

    /// <summary>The argument of a Recall or Return that leaves partial delegations in force.</summary>
    public const byte Selective = 1;

    /// <summary>The most inodes that one Delegate lists. With the reserved ones they fit a request's parts.</summary>
    public const int MaxListed = 896;

    /// <summary>The most inodes that are recalled from a holder at a time.</summary>
    public const int MaxRecalled = 1000;

    /// <summary>32 MB: more than all queued mutations of a mount can take.</summary>
    public const long SpareBlocks = 8192;

    /// <summary>The most clients that have a partial delegation at a time.</summary>
    public const int MaxHolders = 64;

    /// <summary>The lease part that is invalidated to tell a slot's holder of a recall.</summary>
    public static uint RecallPart(int slot) => (uint)(TouchedParts.Count - 1 - slot);

    /// <summary>Whether a lease part stands only for inodes. Part 0 signals the recall of the whole drive.</summary>
    public static bool SignalsNoRecall(uint part) => part != 0 && part < RecallPart(MaxHolders - 1);
}
