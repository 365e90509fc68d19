using BfsCore;
using BfsCore.State;
using static BfsReplica.Offline.SavedImage;

namespace BfsReplica.Offline;

/// <summary>
/// Hashes every page of an image. If the root is the checkpoint's, all are intact. Otherwise the stored digests say
/// which are not, provided that they lead to that root themselves.
/// </summary>
internal sealed class VerifiedImage : IDisposable
{
    private readonly byte[] _content = new byte[FamilyBytes];
    private readonly bool _usesStored;

    public VerifiedImage(SavedImage image, List<Finding> findings, Progress progress)
    {
        Image = image;
        (Damaged, Unreadable) = (new PageSet(image.Meta.Pages), new PageSet(image.Meta.Pages));
        (DigestTree actual, DigestTree stored) = Scan(progress);
        Digest root = image.Meta.Root;
        if (actual.Root != root && stored.Root != root && image.TakeStraysFromLog())
        {
            Damaged.Clear();
            PagesChecked = 0;
            (actual, stored) = Scan(progress);
        }
        bool hasDigests = !root.IsZero && image.StoredRoot == root;
        _usesStored = stored.Root == root && (image.KnowsCheckpoint || hasDigests);
        Tree = _usesStored ? stored : actual;
        if (_usesStored)
        {
            return;
        }
        if (actual.Root == root && hasDigests)
        {
            findings.Add(new(Severity.Note,
                "state.digests is damaged, but the image is intact; a replica recomputes them. Test the disk"));
        }
        else if (actual.Root != root && (image.KnowsCheckpoint || hasDigests))
        {
            findings.Add(new(Severity.Damage, "state.image is not what was saved, and state.digests is missing or "
                + "damaged too: any file may be wrong, whether it is named here or not"));
        }
        if (actual.Root == root || !hasDigests)
        {
            Damaged.Clear();
        }
        if (actual.Root != root)
        {
            Damaged.AddAll(Unreadable);
        }
    }

    public SavedImage Image { get; }

    /// <summary>The digests that the pages should have, if those are known; else the ones they have.</summary>
    public DigestTree Tree { get; }

    public PageSet Damaged { get; }

    /// <summary>The pages of the image file that have I/O errors.</summary>
    public PageSet Unreadable { get; }

    /// <summary>The pages that are in use.</summary>
    public long PagesChecked { get; private set; }

    /// <summary>The digests of a family's pages in <see cref="Tree"/>.</summary>
    public void ReadDigests(long family, Span<Digest> digests)
    {
        if (Tree[Image.Layout.PageLevel - 1, family].IsZero)
        {
            digests.Clear();
        }
        else if (_usesStored)
        {
            Image.ReadDigests(family, digests);
        }
        else
        {
            Hash(family, digests);
        }
    }

    public void Dispose()
    {
        Damaged.Dispose();
        Unreadable.Dispose();
    }

    private (DigestTree Actual, DigestTree Stored) Scan(Progress progress)
    {
        using PageSet families = Image.FindFamilies();
        progress.Begin("verifying the pages", families.Count);
        List<(long, Digest)> actualNodes = [], storedNodes = [];
        Digest[] actual = new Digest[Fanout], stored = new Digest[Fanout];
        for (long family = families.Next(0); family >= 0; family = families.Next(family + 1))
        {
            Hash(family, actual);
            Image.ReadDigests(family, stored);
            for (int i = 0; i < Fanout; i++)
            {
                if (!actual[i].IsZero || !stored[i].IsZero)
                {
                    PagesChecked++;
                }
                if (actual[i] != stored[i])
                {
                    Damaged.Add((family * Fanout) + i);
                }
            }
            Add(actualNodes, family, actual);
            Add(storedNodes, family, stored);
            progress.Advance(1);
        }
        return (new DigestTree(Image.Layout, actualNodes), new DigestTree(Image.Layout, storedNodes));
    }

    private void Add(List<(long, Digest)> nodes, long family, Digest[] pages)
    {
        if (DigestTree.NodeDigest(Image.Layout, Image.Layout.PageLevel - 1, family, pages)
            is { IsZero: false } digest)
        {
            nodes.Add((family, digest));
        }
    }

    private void Hash(long family, Span<Digest> digests)
    {
        Image.ReadPages(family * Fanout, _content, Unreadable.Add);
        PageDigests.Of(_content, digests);
    }
}
