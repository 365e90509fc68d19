using System.Globalization;

namespace BfsSoak.Checking;

/// <summary>What a line of the history says. A step is recorded before its call, a result after it.</summary>
internal enum Step
{
    /// <summary>Subject: a file. Detail: first block, number of blocks, version.</summary>
    Write,

    /// <summary>Subject: a file. Detail: the first block that it loses, how many it can lose, version.</summary>
    Truncate,

    /// <summary>fsync succeeded for the file's writes since the last result. Detail: milliseconds it took.</summary>
    Synced,

    /// <summary>A call failed. Detail: the errno's name, then the call.</summary>
    Error,

    /// <summary>The file is about to be removed.</summary>
    Remove,

    /// <summary>Detail: how many seconds the new file's mtime is from the true time.</summary>
    Dated,

    /// <summary>A reader is about to open the file, or a program to start in the directory.</summary>
    Open,

    /// <summary>
    /// Detail: "missing", or the owner and then the blocks as <see cref="Blocks.Describe"/> has them.
    /// </summary>
    Read,

    /// <summary>Subject: a mount. Detail: the user who must own its files.</summary>
    Mounted,

    /// <summary>Subject: a mount whose client may act as some users only.</summary>
    Guest,

    /// <summary>
    /// The mount's relay is about to be killed, or its client revoked or evicted: its calls may fail from now on.
    /// </summary>
    Doomed,

    /// <summary>The revocation of the mount's client was confirmed.</summary>
    Revoked,

    /// <summary>
    /// More than f replicas may lose what they had not synced, until <see cref="Calm"/>. No program may notice that.
    /// </summary>
    Rollback,

    /// <summary>Disks are full, until <see cref="Calm"/>.</summary>
    Full,

    /// <summary>Clocks are wrong, until <see cref="Calm"/>.</summary>
    Skew,

    /// <summary>All faults are repaired, and every writer has synced since.</summary>
    Calm,

    /// <summary>Nobody writes any more.</summary>
    Quiet,

    /// <summary>Subject: a replica. Detail: its stable checkpoint's number and digest.</summary>
    Checkpoint,

    /// <summary>Subject: a replica that found its state to differ from the others'. Detail: what says so.</summary>
    Diverged,

    /// <summary>Subject: the name of a snapshot or rescue that is about to be made (<see cref="CopyModel"/>).</summary>
    Copying,

    /// <summary>It was made.</summary>
    Copied,

    /// <summary>It is about to be deleted.</summary>
    Discarding,

    /// <summary>Subject: the directory of a new round of the random programs. The last round is over.</summary>
    Round,

    /// <summary>
    /// Subject: a machine that may be away for longer than the replicas wait for it, until <see cref="Calm"/>.
    /// </summary>
    CutOff,

    /// <summary>Subject: a machine. Detail: its log line on a lost delegation, lost locks or a conflict.</summary>
    Overtaken,

    /// <summary>The steps of the random programs begin here. Detail: a number for the descriptor.</summary>
    Opening,

    /// <summary>Detail: descriptor, first block, number of blocks, version, call.</summary>
    Writing,

    /// <summary>One block, with O_APPEND. Detail: descriptor, version.</summary>
    Appending,

    /// <summary>Detail: descriptor, first block, call, then the blocks; those beyond the end are holes.</summary>
    Got,

    /// <summary>A whole file that is appended to was read. Detail: descriptor, then the blocks.</summary>
    GotLog,

    /// <summary>Detail: descriptor, then the version of the file that its name led to; 0 for ENOENT.</summary>
    Found,

    /// <summary>Detail: descriptor, then the call that succeeded: close, fsync or msync.</summary>
    Flushed,

    /// <summary>Detail: descriptor, first block, number of blocks, "shared" or "exclusive", call.</summary>
    Locking,

    /// <summary>The lock was granted.</summary>
    Locked,

    /// <summary>The lock was not granted. Detail: EAGAIN or EINTR.</summary>
    Denied,

    /// <summary>The lock is about to be released. Detail: the call.</summary>
    Unlocking,

    /// <summary>The name is about to be given to a version of its file. Detail: that version; 0 for none.</summary>
    Renaming,

    /// <summary>The rename succeeded.</summary>
    Renamed,

    /// <summary>As <see cref="Error"/>. The program then closes all its descriptors.</summary>
    Failed,

    /// <summary>For whoever reads the history.</summary>
    Note,
}

/// <summary>A line of the history: "12.345 a1/append Write a1/append-3 0 2 1".</summary>
/// <param name="Actor">"MOUNT/ROLE" for the workload.</param>
internal sealed record Entry(double Seconds, string Actor, Step Step, string Subject, string Detail)
{
    public string Mount => Actor.Split('/')[0];

    public static Entry Parse(string line)
    {
        string[] fields = line.Split(' ', 5);
        return new Entry(double.Parse(fields[0], CultureInfo.InvariantCulture), fields[1], Enum.Parse<Step>(fields[2]),
            fields.ElementAtOrDefault(3) ?? "-", fields.ElementAtOrDefault(4) ?? "");
    }

    public string Word(int index) => Detail.Split(' ')[index];

    public int Number(int index) => int.Parse(Word(index), CultureInfo.InvariantCulture);

    public override string ToString() => $"{Seconds:F3} {Actor} {Step} {Subject} {Detail.ReplaceLineEndings(" | ")}";
}
