namespace BfsSim.Mounts.Checks;

/// <summary>
/// Two mounts change one small tree: first the <em>holder</em>, which then cannot reach the replicas, and after it the
/// <em>rival</em>. Each stops at its first failure. The outcome must be that of a local file system. Only if the holder
/// was away for long may the last of its commands be late. Then the rival's changes stand, and whatever the holder has
/// left in its files is there too, if need be in a conflict file that it has reported.
/// </summary>
/// <param name="Setup">Made the tree that both begin with.</param>
internal sealed record Contest(Command[] Setup, Command[] Holder, Command[] Rival)
{
    /// <summary>How many of the holder's commands have succeeded.</summary>
    public int HolderDone { get; set; }

    public int RivalDone { get; set; }

    /// <summary>How many of the holder's commands began while it could reach the replicas.</summary>
    public int MaybeSent { get; set; }

    /// <summary>The rival began before the holder had ended.</summary>
    public bool Overlaps { get; set; }

    /// <summary>Both create one name, and do nothing else.</summary>
    public bool IsRace => Holder is [{ Verb: Verb.Create or Verb.Mkdir }] && Holder.SequenceEqual(Rival);

    /// <param name="found">What the drive has in the end.</param>
    /// <param name="reported">The conflict files that the holder has named; null if it was not away for long.</param>
    /// <returns>What is wrong; null if nothing is.</returns>
    public string? Judge(DirectoryModel found, string[]? reported)
    {
        if (IsSerial(found, (Holder, HolderDone), (Rival, RivalDone))
            || (Overlaps && IsSerial(found, (Rival, RivalDone), (Holder, HolderDone))))
        {
            return null;
        }
        if (reported is null || HolderDone < Holder.Length)
        {
            bool bothWon = IsRace && HolderDone + RivalDone == 2;
            return bothWon ? "a name has two winners" : "an acknowledged change is lost, or a call has failed";
        }
        string?[] problems = [.. Enumerable.Range(0, MaybeSent + 1).Select(sent => JudgeLate(found, reported, sent))];
        return problems.Contains(null) ? null : string.Join(", or ", problems.Distinct());
    }

    public override string ToString() => $"holder ({HolderDone} done): {string.Join<Command>(", ", Holder)}; "
        + $"rival ({RivalDone} done): {string.Join<Command>(", ", Rival)}; before: {DirectoryModel.After(Setup)}";

    private bool IsSerial(DirectoryModel found, params (Command[] Commands, int Done)[] order)
    {
        var model = DirectoryModel.After(Setup);
        return order.All(one => model.Run(one.Commands) == one.Done) && model.ToString() == found.ToString();
    }

    /// <param name="sent">So many of the holder's commands preceded the rival's.</param>
    private string? JudgeLate(DirectoryModel found, string[] reported, int sent)
    {
        Command[] early = [.. Setup, .. Holder[..sent]];
        var common = DirectoryModel.After(early);
        var holders = DirectoryModel.After([.. Setup, .. Holder]);
        var rivals = DirectoryModel.After(early);
        if (rivals.Run(Rival) != RivalDone)
        {
            return "a call of the rival has a wrong result";
        }
        if (RivalDone == 0)
        {
            return found.ToString() == holders.ToString() ? null : "an uncontested change is lost";
        }
        if (IsRace && !found.Entries.Keys.Any(IsReported))
        {
            return "a name has two winners, and no conflict file";
        }
        foreach (string path in rivals.Entries.Keys.Where(path => !rivals.AgreesWith(common, path)))
        {
            if (!found.AgreesWith(rivals, path))
            {
                return $"a late change has undone the rival's {path}";
            }
        }
        foreach ((string path, List<long>? values) in holders.Entries)
        {
            // The rival may destroy what it could see.
            foreach (long value in (values ?? []).Where(value => !common.Has(value) || rivals.Has(value)))
            {
                if (!found.Entries.Keys.Any(at =>
                    found.Has(at, value) && (at == path || IsReported(at) || rivals.Has(at, value))))
                {
                    return $"the acknowledged record {value} of {path} is lost";
                }
            }
            if (values is null && !common.Entries.ContainsKey(path) && !found.Entries.Keys.Any(at =>
                found.Entries[at] is null && (IsReported(at) || (at == path && !rivals.Entries.ContainsKey(at)))))
            {
                return $"the acknowledged directory {path} is lost";
            }
        }
        long[] written = [.. Setup.Concat(Holder).Concat(Rival).Select(command => command.Value).Where(v => v != 0)];
        foreach ((string path, List<long>? values) in found.Entries)
        {
            if (!IsReported(path) && !holders.Entries.ContainsKey(path) && !rivals.Entries.ContainsKey(path))
            {
                return $"nobody has made or reported {path}";
            }
            // A conflict file has a hole where the original has become shorter.
            if (values?.Exists(value => !written.Contains(value) && !(value == 0 && IsReported(path))) == true)
            {
                return $"{path} has data that nobody wrote";
            }
        }
        return null;

        bool IsReported(string path) => reported.Contains(path) || reported.Contains(Path.GetDirectoryName(path));
    }
}
