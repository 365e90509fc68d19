using System.Globalization;

namespace BfsSoak.Programs;

/// <summary>What a random program does until its next order.</summary>
internal enum Mode
{
    /// <summary>Creates the round's directory and its first files.</summary>
    Prepare,

    /// <summary>Performs random activities.</summary>
    Work,

    /// <summary>Works until it has a lock, and then waits with the lock held.</summary>
    Hold,

    /// <summary>Finishes its activity, and waits with its descriptors open.</summary>
    Pause,

    /// <summary>Uses its descriptors a last time, and closes them.</summary>
    Rest,

    /// <summary>Removes the round's directory.</summary>
    Sweep,
}

/// <summary>
/// What programs choose from; docs/internals/soak.md describes them under these names, in lower case.
/// </summary>
[Flags]
internal enum Activity
{
    None = 0,
    Flock = 1 << 0,
    Pages = 1 << 1,
    Records = 1 << 2,
    Fresh = 1 << 3,
    Peek = 1 << 4,
    Share = 1 << 5,
    Append = 1 << 6,
    Replace = 1 << 7,
    Swap = 1 << 8,
    Links = 1 << 9,
    Remove = 1 << 10,
    Home = 1 << 11,
}

internal static class ActivitySets
{
    public const Activity Locks = Activity.Flock | Activity.Pages | Activity.Records | Activity.Fresh;
    public const Activity All = (Activity)(((int)Activity.Home << 1) - 1);

    public static Activity[] Members(this Activity set) =>
        [.. Enum.GetValues<Activity>().Where(activity => (set & activity) != 0)];

    public static Activity Union(this IEnumerable<Activity> sets) => sets.Aggregate(Activity.None, (a, b) => a | b);
}

/// <summary>The signals that a program gets every few milliseconds while it works.</summary>
internal enum Signals
{
    None,

    /// <summary>Their handler has SA_RESTART.</summary>
    Restart,

    /// <summary>They end a wait for a lock with EINTR.</summary>
    Interrupt,
}

/// <summary>A line on a program's standard input. The program prints the number when it has complied.</summary>
/// <param name="Directory">The round's, relative to the mount point.</param>
/// <param name="Slot">Tells the programs of a round apart; below <see cref="MaxSlots"/>.</param>
/// <param name="Generation">Part of the names of files that are created while programs compete for them.</param>
/// <param name="PauseMillis">The longest pause between two activities.</param>
/// <param name="VisitMillis">See <see cref="Part"/>.</param>
internal sealed record Order(int Number, string Directory, int Slot, int Generation, Mode Mode, Activity Activities,
    Signals Signals, int PauseMillis, int VisitMillis)
{
    public const int MaxSlots = 16;

    public static Order Parse(string line)
    {
        string[] words = line.Split(' ');
        int At(int index) => int.Parse(words[index], CultureInfo.InvariantCulture);
        return new Order(At(0), words[1], At(2), At(3), (Mode)At(4), (Activity)At(5), (Signals)At(6), At(7),
            At(8));
    }

    public override string ToString() =>
        $"{Number} {Directory} {Slot} {Generation} {Mode:D} {Activities:D} {Signals:D} {PauseMillis} {VisitMillis}";
}
