using BfsCore.Model;
using BfsDrive.Protocol;

namespace BfsReplica.FileService.Storage;

/// <summary>Walks from a directory towards the root.</summary>
internal static class Ancestry
{
    /// <summary>Whether a directory is another one or lies below it; null if the steps run out.</summary>
    public static bool? IsInside(this Volume volume, uint directory, uint ancestor, ref int stepsLeft)
    {
        ref readonly Inode top = ref volume.GetInode(ancestor);
        // With two links it has no subdirectories.
        if (!top.IsDirectory || top.Nlink == 2)
        {
            return directory == ancestor;
        }
        uint steps = 0;
        for (uint at = directory; at != ancestor; at = volume.GetInode(at).Parent)
        {
            // A state that an attacker left may contain a cycle.
            BfsAssert.That(steps <= volume.Super.InodeCount);
            steps++;
            if (at == FileHandle.Root.Inode || at == top.Parent)
            {
                return false;
            }
            if (volume.Has(Feature.BoundedWork) && --stepsLeft < 0)
            {
                return null;
            }
        }
        return true;
    }
}
