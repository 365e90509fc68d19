namespace BfsSoak.Programs;

/// <summary>Names that are given to one file after another while other programs open them.</summary>
internal sealed class NameActivities(Workspace space)
{
    /// <summary>It always exists; some of its old files live on under other names.</summary>
    private const string Document = "document";

    /// <summary>It is moved away before its next file takes its place, as editors do.</summary>
    private const string Draft = "draft";

    /// <summary>A symbolic link to a directory, and a directory; each has a <see cref="Page"/>.</summary>
    private const string Link = "current", Site = "site";

    private const string Page = "page", Staging = "staging";
    private const int KeptDocuments = 2;

    /// <summary>More than a mount fetches with the open.</summary>
    private const int LargeBlocks = 70;

    public void Prepare()
    {
        space.MakeDirectory(Staging);
        Publish(Document);
        SwapLink();
        SwapSite(Posix.Rename);
    }

    public void Replace()
    {
        string backup = space.PathOf($"backup-{space.Slot}");
        switch (space.Random.Next(8))
        {
            case 0:
                Publish(Document);
                break;
            case 1:
                space.Recorder.Subject = space.NameOf(Document);
                Posix.RemoveIfPresent(backup);
                // Like any file system, it may refuse to link a file that has just lost its last name.
                Posix.LinkIfPresent(space.PathOf(Document), backup);
                Publish(Document);
                break;
            case 2:
                space.Recorder.Rename(space.NameOf(Draft), 0,
                    () => Posix.RenameIfPresent(space.PathOf(Draft), space.PathOf($"{Draft}~{space.Slot}")));
                Publish(Draft);
                break;
            case 3 or 4:
                space.Recorder.Find(space.NameOf(Draft), space.OneOf(Posix.ReadOnly, Posix.ReadWrite),
                    statFirst: false)?.Close();
                break;
            default:
                OpenDocument();
                break;
        }
    }

    public void Swap()
    {
        switch (space.Random.Next(12))
        {
            case 0 or 1:
                SwapLink();
                break;
            case 2:
                SwapSite(Posix.Exchange);
                break;
            default:
                space.Recorder.Find(space.NameOf($"{space.OneOf(Link, Link, Site)}/{Page}"), Posix.ReadOnly,
                    statFirst: space.OneIn(4))?.Close();
                break;
        }
    }

    /// <summary>Reads a file that may have lost its name since it was opened.</summary>
    public void ReadIfReplaced(Descriptor file)
    {
        if (file.Subject == space.NameOf(Document))
        {
            file.Identify(whole: true);
        }
    }

    private void OpenDocument()
    {
        Descriptor? file = space.Recorder.Find(space.NameOf(Document),
            space.OneOf(Posix.ReadOnly, Posix.ReadOnly, Posix.ReadWrite, Posix.ReadWrite | Posix.Create),
            statFirst: space.OneIn(4));
        if (!space.OneIn(4))
        {
            file?.Close();
        }
        foreach (Descriptor old in space.OpenLike(Document).SkipLast(KeptDocuments))
        {
            ReadIfReplaced(old);
            old.Close();
        }
    }

    private void Publish(string name)
    {
        int version = space.NextVersion();
        string staged = space.OneOf($"new-{version}", $"{Staging}/{version}");
        space.Recorder.Stage(space.NameOf(name), space.NameOf(staged), space.OneIn(8) ? LargeBlocks : 1, version);
        space.Recorder.Rename(space.NameOf(name), version,
            () => Posix.Rename(space.PathOf(staged), space.PathOf(name)));
    }

    private void SwapLink()
    {
        (int version, string directory) = StageDirectory(Link);
        string link = space.PathOf($"link-{version}");
        Posix.Symlink(directory, link);
        space.Recorder.Rename(space.NameOf($"{Link}/{Page}"), version, () => Posix.Rename(link, space.PathOf(Link)));
    }

    private void SwapSite(Action<string, string> rename)
    {
        (int version, string directory) = StageDirectory(Site);
        space.Recorder.Rename(space.NameOf($"{Site}/{Page}"), version,
            () => rename(space.PathOf(directory), space.PathOf(Site)));
    }

    private (int Version, string Directory) StageDirectory(string name)
    {
        int version = space.NextVersion();
        string directory = $"{Staging}/{version}";
        space.MakeDirectory(directory);
        space.Recorder.Stage(space.NameOf($"{name}/{Page}"), space.NameOf($"{directory}/{Page}"), 1, version);
        return (version, directory);
    }
}
