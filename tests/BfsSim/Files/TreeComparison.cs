using BfsDrive.Protocol;

namespace BfsSim.Services;

/// <summary>Requires two trees to have the same names, hard links, content, extended attributes and more.</summary>
internal static class TreeComparison
{
    /// <summary>All attributes but the generation, which a snapshot's handles replace.</summary>
    public static void RequireSame(TreeNode expected, TreeNode actual, string what) => Require(expected, actual, what,
        a => (Restorable(a), a.Handle.LiveInode(), a.Nlink, a.CtimeNanos, a.CtimeShiftNanos, a.BtimeNanos),
        withLinks: true);

    /// <summary>The attributes that a restore brings back.</summary>
    /// <param name="withLinks">False where a quota may lie between the names of a file, so that each gets one.</param>
    public static void RequireRestored(TreeNode expected, TreeNode actual, string what, bool withLinks = true) =>
        Require(expected, actual, what, Restorable, withLinks);

    private static object Restorable(FileAttributes a) =>
        ($"mode {a.Mode:x}", a.Uid, a.Gid, a.Rdev, a.SizeBytes, a.Flags & ~AttributeFlags.HasChunks, a.AtimeNanos,
            a.MtimeNanos);

    private static void Require(TreeNode expected, TreeNode actual, string what, Func<FileAttributes, object> compared,
        bool withLinks)
    {
        Dictionary<TreeNode, string> firstPaths = [];
        Dictionary<TreeNode, string> actualFirstPaths = [];
        foreach (((string path, TreeNode a), (_, TreeNode b)) in expected.Walk().Zip(actual.Walk()))
        {
            bool isFirst = firstPaths.TryAdd(a, path) | actualFirstPaths.TryAdd(b, path);
            SimulationException.Require(!withLinks || firstPaths[a] == actualFirstPaths[b],
                $"{what}: /{path} is the file /{actualFirstPaths[b]}, not /{firstPaths[a]}");
            if (isFirst && Difference(a, b, compared) is { } problem)
            {
                throw new SimulationException($"{what}: /{path} {problem}");
            }
        }
    }

    private static string? Difference(TreeNode a, TreeNode b, Func<FileAttributes, object> compared)
    {
        if (!a.Names.Keys.SequenceEqual(b.Names.Keys))
        {
            return $"lacks [{string.Join(", ", a.Names.Keys.Except(b.Names.Keys))}] "
                + $"and has [{string.Join(", ", b.Names.Keys.Except(a.Names.Keys))}]";
        }
        if (!compared(a.Attributes).Equals(compared(b.Attributes)))
        {
            return $"has {compared(b.Attributes)}, not {compared(a.Attributes)}";
        }
        if (!a.HasContentOf(b))
        {
            return "has other content";
        }
        bool sameXattrs = a.Xattrs.Keys.SequenceEqual(b.Xattrs.Keys)
            && a.Xattrs.All(xattr => xattr.Value.AsSpan().SequenceEqual(b.Xattrs[xattr.Key]));
        return sameXattrs ? null : "has other extended attributes";
    }
}
