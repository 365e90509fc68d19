using BfsDrive.Protocol;

namespace BfsReplica.FileService.Storage;

/// <summary>
/// An inode's part in partial delegations, in 21 bits: which one holds it, or until when none may. Ending a delegation
/// visits no inode, because a mark counts only while its slot has the same serial number. When that wraps, an old mark
/// counts again, which costs a needless recall.
/// </summary>
internal readonly record struct DelegationMark(uint Bits)
{
    public const int Width = 21;

    // Of a held inode: slot, serial number and two flags, which are never both set.
    private const int SlotBits = 6, SerialBits = 12;
    private const uint PrivateBit = 1 << 18, RecalledBit = 1 << 19, HeldBit = 1 << 20;

    // Of any other: the end of its pause, in ticks of 34 ms that wrap after 2.4 hours, and two flags.
    private const int TickShift = 25, TickBits = 18;
    private const uint HasPauseBit = 1 << 18, SwitchedBit = 1 << 19;
    private const uint LowBits = (1 << TickBits) - 1;

    public const int Slots = DelegationWire.MaxHolders;
    public const int Serials = 1 << SerialBits;

    /// <summary>After a recall, so that the operation which was refused gets its turn.</summary>
    private const long RecallPauseNanos = 100_000_000;

    /// <summary>Clients that change an inode by turns within this time contend for it.</summary>
    public const long ContentionNanos = 2_000_000_000;

    public static DelegationMark Held(int slot, int serial) => new(HeldBit | (uint)((serial << SlotBits) | slot));

    public static DelegationMark Released(long nowNanos) => PausedUntil(nowNanos + RecallPauseNanos);

    public bool IsHeld => (Bits & HeldBit) != 0;

    public int Slot => (int)(Bits % Slots);

    public int Serial => (int)((Bits & LowBits) >> SlotBits);

    /// <summary>It is on its holder's list of recalled inodes.</summary>
    public bool IsRecalled => IsHeld && (Bits & RecalledBit) != 0;

    public DelegationMark AsRecalled() => new(AsSeen().Bits | RecalledBit);

    /// <summary>For an inode that was created under the delegation: no other client has ever seen it.</summary>
    public DelegationMark AsPrivate() => new(Bits | PrivateBit);

    public DelegationMark AsSeen() => new(Bits & ~PrivateBit);

    public bool IsPaused(long nowNanos) => PauseLeftNanos(nowNanos) is > 0 and <= 2 * ContentionNanos;

    /// <summary>It was recalled, and no clients have changed it by turns since.</summary>
    public bool IsPausedForRecall(long nowNanos) => IsPaused(nowNanos) && (Bits & SwitchedBit) == 0;

    /// <summary>
    /// The mark once another client than the last has changed the inode. One switch is a hand-over; from the second
    /// on, each extends the pause.
    /// </summary>
    public DelegationMark AfterSwitch(long nowNanos)
    {
        bool isContended = (Bits & SwitchedBit) != 0
            && PauseLeftNanos(nowNanos) is > -ContentionNanos and <= 2 * ContentionNanos;
        DelegationMark uncontended = IsPaused(nowNanos) ? this : PausedUntil(nowNanos - (1L << TickShift));
        DelegationMark next = isContended ? PausedUntil(nowNanos + ContentionNanos) : uncontended;
        return new DelegationMark(SwitchedBit | next.Bits);
    }

    private static DelegationMark PausedUntil(long nanos) =>
        new(HasPauseBit | ((uint)((nanos >> TickShift) + 1) & LowBits));

    /// <summary>Negative once the pause has ended.</summary>
    private long PauseLeftNanos(long nowNanos)
    {
        const int unused = 32 - TickBits;
        int ticks = (int)((Bits - (uint)(nowNanos >> TickShift)) << unused) >> unused;
        return IsHeld || (Bits & HasPauseBit) == 0 ? long.MinValue : (long)ticks << TickShift;
    }
}
