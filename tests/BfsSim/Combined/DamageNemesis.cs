namespace BfsSim.Combined;

/// <summary>
/// Damages the files of a crash-only replica, which then counts among the f. In a Byzantine cluster a liar covers that.
/// </summary>
internal sealed class DamageNemesis(World world, Fleet fleet, Nemesis nemesis, SimRandom random)
{
    public void Begin()
    {
        if (random.PerMille(400))
        {
            nemesis.Attempt(random.Below(world.Options.HealMicros), Damage);
        }
    }

    private bool Damage()
    {
        if (nemesis.Victim(m => m.IsUp && m.Flaws == Flaws.None) is not { } victim)
        {
            return false;
        }
        // A clean stop leaves no journal.
        (string what, Action damage, bool cleanly) = random.Choose<(string, Action, bool)>(
            ("bad sectors in an image", () => victim.Node.Disk.Decay(random), true),
            ("a lost image", victim.Node.Disk.LoseImage, true),
            ("a flipped bit in a log", () => victim.Node.Disk.DamageLog(random), true),
            ("an unreadable state.meta", () => victim.Node.Disk.MakeUnreadable("state.meta"), true),
            ("an unreadable journal", () => victim.Node.Disk.MakeUnreadable("state.journal"), false));
        world.Note($"replica {victim.Address} has {what}");
        world.Tally.Add($"damage: {what}");
        fleet.Restart(victim, cleanly);
        (victim.Flaws, victim.MustReplay) = (Flaws.Damaged, default);
        damage();
        if (random.PerMille(500))
        {
            world.Tally.Add("damage: checked at full speed");
            victim.Node.CheckEverything();
        }
        return true;
    }
}
