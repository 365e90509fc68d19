using BfsCore;
using BfsCore.State;

namespace BfsTests.Replication;

/// <summary>States for a restarted replica, as its host would open them.</summary>
internal static class Images
{
    /// <summary>
    /// What <see cref="BfsCore.Storage.Image.StateFile"/> makes of an image that is not what it should be.
    /// </summary>
    public static PagedState Damaged(PagedState from, Action<byte[]> damage)
    {
        byte[] content = from.Read(0, (int)from.SizeBytes).ToArray();
        damage(content);
        PagedState image = Loaded(content, 0);
        image.Distrust();
        return image;
    }

    public static PagedState Loaded(byte[] content, long checkpoint)
    {
        var image = new PagedState(content.Length);
        content.CopyTo(image.Modify(0, content.Length));
        if (checkpoint == 0)
        {
            image.AmendFirstCheckpoint();
        }
        else
        {
            image.TakeCheckpoint(new SeqNum(checkpoint));
            image.DiscardBefore(new SeqNum(checkpoint));
        }
        image.BeginSave(new SeqNum(checkpoint));
        image.EndSave(saved: true);
        return image;
    }
}
