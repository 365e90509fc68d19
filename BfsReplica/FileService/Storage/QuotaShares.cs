using System.Runtime.InteropServices;

namespace BfsReplica.FileService.Storage;

/// <summary>What a partial delegation may take of a quota before the replicas know; all zero for none.</summary>
[StructLayout(LayoutKind.Sequential)]
internal readonly record struct QuotaShare(ulong Subject, uint Inodes, uint Blocks);

/// <summary>
/// The shares that are set aside for the holders of partial delegations, on a page of the <see cref="Annex"/>. A share
/// never shrinks, so an operation that fits a quota only without the shares recalls their holders.
/// </summary>
internal sealed class QuotaShares(Volume volume)
{
    private const int PerHolder = 4;

    /// <summary>A holder gets this part of what is left.</summary>
    private const int Part = 4;

    private ReadOnlySpan<QuotaShare> All => MemoryMarshal.Cast<byte, QuotaShare>(Annex.Read(volume, AnnexPage.Quotas));

    /// <summary>The slots of the holders whose shares have refused the present request, one bit each.</summary>
    public ulong InTheWay { get; set; }

    /// <summary>Whether more usage leaves the others' shares, given that it fits the quota.</summary>
    public bool Leaves(ulong subject, in Quota quota, uint inodes, long blocks)
    {
        (long sharedInodes, long sharedBlocks, ulong holders) = OfOthers(subject);
        if (quota.Allows(inodes == 0 ? 0 : uint.CreateSaturating(inodes + sharedInodes),
            blocks == 0 ? 0 : blocks + sharedBlocks))
        {
            return true;
        }
        InTheWay |= holders;
        return holders == 0;
    }

    /// <summary>Whether any amount may be charged to a subject, because no other holder has a share.</summary>
    public bool AreNone(ulong subject)
    {
        ulong holders = OfOthers(subject).Holders;
        InTheWay |= holders;
        return holders == 0;
    }

    public bool HasOwn(ulong subject)
    {
        bool mayHave = !All.IsEmpty && volume.Own.Exists;
        foreach (QuotaShare own in mayHave ? All.Slice(volume.Own.Slot * PerHolder, PerHolder) : [])
        {
            if (own.Subject == subject)
            {
                return true;
            }
        }
        return false;
    }

    /// <summary>Renews the caller's share. The caller has a partial delegation, and has checked the space.</summary>
    /// <returns>What it may take from now on; null if it has too many shares.</returns>
    public QuotaShare? Take(ulong subject, in Quota quota)
    {
        (long inodes, long blocks, _) = OfOthers(subject);
        var share = new QuotaShare(subject, PartOf(quota.InodesLeft - inodes), PartOf(quota.BlocksLeft - blocks));
        foreach (ref QuotaShare own in Change(volume.Own.Slot))
        {
            if (own.Subject == subject || own == default)
            {
                own = new QuotaShare(subject, Math.Max(own.Inodes, share.Inodes), Math.Max(own.Blocks, share.Blocks));
                return share;
            }
        }
        return null;
    }

    /// <summary>Call when the delegation in a slot has ended.</summary>
    public void End(int slot)
    {
        if (All.IsEmpty)
        {
            return;
        }
        Change(slot).Clear();
        if (!Annex.Read(volume, AnnexPage.Quotas).ContainsAnyExcept((byte)0))
        {
            Annex.Free(volume, AnnexPage.Quotas);
        }
    }

    private static uint PartOf(long left) => uint.CreateSaturating(left / Part);

    private Span<QuotaShare> Change(int slot) =>
        MemoryMarshal.Cast<byte, QuotaShare>(Annex.Change(volume, AnnexPage.Quotas)).Slice(slot * PerHolder, PerHolder);

    private (long Inodes, long Blocks, ulong Holders) OfOthers(ulong subject)
    {
        (long inodes, long blocks, ulong holders) = (0, 0, 0);
        ReadOnlySpan<QuotaShare> all = All;
        for (int i = 0; i < all.Length; i++)
        {
            if (all[i].Subject == subject && i / PerHolder != volume.Own.Slot && (all[i].Inodes | all[i].Blocks) != 0)
            {
                (inodes, blocks) = (inodes + all[i].Inodes, blocks + all[i].Blocks);
                holders |= 1UL << (i / PerHolder);
            }
        }
        return (inodes, blocks, holders);
    }
}
