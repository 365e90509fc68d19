using BfsSim;
using BfsSim.Mounts.Checks;

namespace BfsTests.Simulator;

/// <summary>The checks of the mount simulation refuse what the manual rules out, and no more.</summary>
public sealed class MountHistoryTests
{
    private readonly FileHistory _file = new(1, Discipline.Flock, new Tally());
    private readonly Absences _here = new(), _there = new();
    private long _now;

    [Fact]
    public void A_closed_write_must_show_only_to_those_who_open_later()
    {
        (Opening writer, Opening early) = (Open(_there), Open(_here));
        Write(writer, 7);
        _file.EndSync(writer, succeeded: true, ++_now);
        Read(early, 0);
        Read(early, 7);
        AssertRefused("after close and open", () => Read(Open(_here), 0));
        AssertRefused("nobody wrote", () => Read(early, 8));
    }

    [Fact]
    public void A_write_shows_on_its_own_mount_at_once()
    {
        Opening reader = Open(_here);
        Write(Open(_here), 7);
        Read(Open(_there), 0);
        AssertRefused("on the writer's mount", () => Read(reader, 0));
    }

    [Fact]
    public void Locks_exclude_each_other_and_pass_on_what_was_written()
    {
        (Opening writer, Opening reader) = (Open(_there), Open(_here));
        HeldLock first = Lock(writer);
        Write(writer, 7, first);
        AssertRefused("two hold a lock", () => Lock(reader));
        _file.Locks.Release(first);
        HeldLock second = Lock(reader);
        Read(reader, 7, second);
        AssertRefused("under a lock", () => Read(reader, 0, second));
    }

    [Fact]
    public void A_mount_that_was_absent_may_lose_its_lock_and_is_fenced_then()
    {
        (Opening sleeper, Opening other) = (Open(_there), Open(_here));
        HeldLock lost = Lock(sleeper);
        _there.Begin(_now += 5_000_000);
        AssertRefused("two hold a lock", () => Lock(other));
        _now += 30_000_000;
        Lock(other);
        _there.End(++_now);
        Write(sleeper, 7, lost);
        AssertRefused("under a lost lock", () => Read(other, 7));
        AssertRefused("no error after a lost lock", () => _file.EndSync(sleeper, succeeded: true, ++_now));
    }

    [Fact]
    public void An_unsent_write_may_be_missing_but_must_not_appear_during_a_lock()
    {
        Opening sleeper = Open(_there);
        Write(sleeper, 6);
        _file.EndSync(sleeper, succeeded: true, ++_now);
        long drained = ++_now;
        Write(sleeper, 7);
        _file.EndSync(sleeper, succeeded: true, ++_now);
        _file.DeferWrites(_there, drained);
        _there.Begin(++_now);
        Opening reader = Open(_here);
        HeldLock held = Lock(reader);
        AssertRefused("after close and open", () => Read(reader, 0, held));
        Read(reader, 6, held);
        AssertRefused("during a lock", () => Read(reader, 7, held));
        _file.Locks.Release(held);
        Read(reader, 7, Lock(reader));
    }

    [Fact]
    public void A_late_write_must_show_once_its_mount_is_back()
    {
        WriteWhileAway(Open(_there), 7);
        Read(Open(_here), 0);
        _file.NoteDelivery(_there, ++_now);
        AssertRefused("after close and open", () => Read(Open(_here), 0));
    }

    [Fact]
    public void A_conflict_file_must_have_the_late_writes_and_those_of_descriptors_that_were_open()
    {
        Opening sleeper = Open(_there);
        WriteWhileAway(sleeper, 7);
        Write(Open(_here), 6);
        ConflictFile copy = new("copy", Id: 1, _there, ++_now);
        _file.NoteConflict(copy);
        _file.NoteDelivery(_there, ++_now);
        Read(Open(_there), 6);
        _file.CheckConflictFile(copy, 0, [7]);
        AssertRefused("lacks write 7", () => _file.CheckConflictFile(copy, 0, [6]));
        AssertRefused("nobody wrote", () => _file.CheckConflictFile(copy, 0, [5]));
        Write(sleeper, 8);
        _file.EndSync(sleeper, succeeded: true, ++_now);
        _file.CheckConflictFile(copy, 0, [8]);
        AssertRefused("lacks write 8", () => _file.CheckConflictFile(copy, 0, [7]));
    }

    [Fact]
    public void A_name_has_two_winners_only_after_a_long_outage_and_with_a_conflict_file()
    {
        Command[] mkdir = [new(Verb.Mkdir, "n")];
        Contest both = new([], mkdir, mkdir) { HolderDone = 1, RivalDone = 1 };
        var one = DirectoryModel.After(mkdir);
        var two = DirectoryModel.After([.. mkdir, new(Verb.Mkdir, "n.conflict")]);
        Assert.Null((both with { RivalDone = 0 }).Judge(one, reported: null));
        Assert.NotNull(both.Judge(two, reported: null));
        Assert.NotNull(both.Judge(one, reported: []));
        Assert.NotNull(both.Judge(two, reported: []));
        Assert.Null(both.Judge(two, ["n.conflict"]));
    }

    [Fact]
    public void After_a_long_outage_the_data_of_both_mounts_must_be_on_the_drive()
    {
        Contest contest = new(FileWith("a", 1), [new(Verb.Write, "a", Value: 2)], [new(Verb.Write, "a", Value: 3)])
        {
            HolderDone = 1,
            RivalDone = 1,
        };
        Assert.Null(Judge([.. FileWith("a", 3), .. FileWith("a.conflict", 2)]));
        Assert.Contains("lost", Judge([.. FileWith("a", 3), .. FileWith("a.conflict", 1)]), StringComparison.Ordinal);
        Assert.Contains("undone", Judge(FileWith("a", 2)), StringComparison.Ordinal);

        string? Judge(Command[] found) => contest.Judge(DirectoryModel.After(found), ["a.conflict"]);

        static Command[] FileWith(string path, long value) =>
            [new(Verb.Create, path), new(Verb.Write, path, Value: value)];
    }

    [Fact]
    public void A_write_under_a_lock_that_the_next_holder_missed_must_not_appear_later()
    {
        (Opening sleeper, Opening reader) = (Open(_there), Open(_here));
        HeldLock first = Lock(sleeper);
        Write(sleeper, 7, first);
        _file.Locks.Release(first);
        _there.Begin(++_now);
        HeldLock second = Lock(reader);
        Read(reader, 0, second);
        _file.Locks.Release(second);
        AssertRefused("holder of the lock missed", () => Read(reader, 7));
    }

    [Fact]
    public void A_name_may_lead_to_either_file_only_while_it_changes()
    {
        (DriveNode old, DriveNode fresh, NameHistory name) = (new(), new(), new("a"));
        name.BeginChange(old);
        name.EndChange(10);
        name.BeginChange(fresh);
        Assert.Equal([old, fresh], name.Since(20));
        name.EndChange(30);
        Assert.Equal([null, old, fresh], name.Since(5));
        Assert.Equal([fresh], name.Since(31));
    }

    private static void AssertRefused(string reason, Action action) =>
        Assert.Contains(reason, Assert.Throws<SimulationException>(action).Message, StringComparison.Ordinal);

    private Opening Open(Absences mount) => new("a process", mount, _file, ++_now) { EndedMicros = _now };

    private void Write(Opening by, long value, HeldLock? under = null) =>
        _file.BeginWrite(by, 0, value, under, ++_now).EndedMicros = ++_now;

    private void WriteWhileAway(Opening by, long value)
    {
        by.Mount.Begin(++_now);
        by.Mount.DefersWrites = true;
        Write(by, value);
        _file.EndSync(by, succeeded: true, ++_now);
        by.Mount.DefersWrites = false;
        by.Mount.End(++_now);
    }

    private void Read(Opening by, long value, HeldLock? under = null) =>
        _file.CheckRead(new FileRead(by, under, ++_now, "read"), 0, value);

    private HeldLock Lock(Opening by)
    {
        HeldLock held = new(by, isExclusive: true, 0, FileHistory.Records - 1, ++_now);
        _file.Locks.Grant(held, ++_now);
        return held;
    }
}
