using System.Buffers;
using BfsCore;
using BfsCore.State;
using BfsReplica.FileService.Diagnostics.Tables;
using static BfsReplica.Offline.SavedImage;

namespace BfsReplica.Offline;

/// <summary>
/// Hashes every page of an image, on all cores. If the root is the checkpoint's, all are intact. Otherwise the stored
/// digests say which are not, provided that they lead to that root themselves. Any thread may read the result.
/// </summary>
internal sealed class VerifiedImage
{
    private readonly Lock _results = new();
    private readonly LargeSet _families;
    private readonly bool _usesStored;

    public VerifiedImage(SavedImage image, List<Finding> findings, Workspace workspace, Progress progress)
    {
        Image = image;
        (Damaged, Unreadable) = (new LargeSet(workspace), new LargeSet(workspace));
        _families = image.FindFamilies();
        DigestTree actual = new(image.Layout, workspace), stored = new(image.Layout, workspace);
        Scan(actual, stored, progress);
        Digest root = image.Meta.Root;
        if (actual.Root != root && stored.Root != root && image.TakeStraysFromLog())
        {
            Damaged.Clear();
            PagesChecked = 0;
            Scan(actual, stored, progress);
        }
        IsIntact = actual.Root == root;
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
            Damaged.AddAll(Unreadable.Members);
        }
    }

    public SavedImage Image { get; }

    /// <summary>All pages are known to be what was saved.</summary>
    public bool IsIntact { get; }

    /// <summary>The digests that the pages should have, if those are known; else the ones they have.</summary>
    public DigestTree Tree { get; }

    public LargeSet Damaged { get; }

    /// <summary>The pages of the image file that have I/O errors.</summary>
    public LargeSet Unreadable { get; }

    /// <summary>The pages that are in use.</summary>
    public long PagesChecked { get; private set; }

    /// <summary>The first family from this one on that has pages in use, or -1.</summary>
    public long NextUsedFamily(long family)
    {
        family = _families.Next(family);
        while (family >= 0 && Tree[Tree.FamilyLevel, family].IsZero)
        {
            family = _families.Next(family + 1);
        }
        return family;
    }

    /// <summary>The digests of a family's pages in <see cref="Tree"/>.</summary>
    public void ReadDigests(long family, Span<Digest> digests)
    {
        if (Tree[Tree.FamilyLevel, family].IsZero)
        {
            digests.Clear();
        }
        else if (_usesStored)
        {
            Image.ReadDigests(family, digests);
        }
        else
        {
            byte[] content = ArrayPool<byte>.Shared.Rent(FamilyBytes);
            Image.ReadPages(family * Fanout, content.AsSpan(0, FamilyBytes));
            PageDigests.Of(content.AsSpan(0, FamilyBytes), digests);
            ArrayPool<byte>.Shared.Return(content);
        }
    }

    private void Scan(DigestTree actual, DigestTree stored, Progress progress)
    {
        progress.Begin("verifying the pages", _families.Count * FamilyBytes);
        Cores.ForEachFamily(_families, (family, content) =>
        {
            ScanFamily(family, content, actual, stored);
            progress.Advance(FamilyBytes);
        });
        actual.Update();
        stored.Update();
    }

    private void ScanFamily(long family, byte[] content, DigestTree actualTree, DigestTree storedTree)
    {
        Span<Digest> actual = stackalloc Digest[Fanout], stored = stackalloc Digest[Fanout];
        Image.ReadPages(family * Fanout, content, NoteUnreadable);
        PageDigests.Of(content, actual);
        Image.ReadDigests(family, stored);
        Digest actualNode = actualTree.DigestOfFamily(family, actual);
        Digest storedNode = actual.SequenceEqual(stored) ? actualNode : storedTree.DigestOfFamily(family, stored);
        lock (_results)
        {
            actualTree.SetFamily(family, actualNode);
            storedTree.SetFamily(family, storedNode);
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
        }
    }

    private void NoteUnreadable(long page)
    {
        lock (_results)
        {
            Unreadable.Add(page);
        }
    }
}
