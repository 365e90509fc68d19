using BfsDrive.Protocol;
using BfsDrive.Sessions;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Sessions;

/// <summary>Reads <see cref="DriveFacts"/>, with bounded work.</summary>
internal static class FactReader
{
    /// <summary>A few milliseconds.</summary>
    private const int MaxQuotasRead = 16_384;

    public static DriveFacts Read(Volume volume, QuotaTable quotas, ClientFingerprints clients)
    {
        ref readonly SnapshotState snapshots = ref volume.Super.Snapshots;
        int newest = volume.Catalog.Before(volume.Catalog.Count);
        return new DriveFacts(volume.Super.IsSealed, snapshots.Readable,
            newest < 0 ? 0 : volume.Catalog[newest].ClockNanos, PeriodSecondsOf(snapshots.Schedule),
            snapshots.HeldBlocks * Volume.BlockBytes, volume.Super.QuotaCount, FullestPercent(volume, quotas),
            KeyringScan.IsComplete(volume) ? CountKeyrings(volume.Keyrings, clients) : null);
    }

    private static EncryptionFacts CountKeyrings(KeyringTable table, ClientFingerprints clients)
    {
        long directories = 0, withFormer = 0, without = 0;
        for (int index = 0; index < table.Count; index++)
        {
            if (table[index].IsLive && table.KeyringAt(index) is { IsWellFormed: true } keyring)
            {
                int present = clients.KeysGrantedBy(keyring).Count;
                directories++;
                withFormer += present < keyring.Grants ? 1 : 0;
                without += present == 0 ? 1 : 0;
            }
        }
        return new EncryptionFacts(directories, withFormer, without);
    }

    private static long PeriodSecondsOf(SnapshotSchedule schedule) => schedule switch
    {
        { Minutely: > 0 } => 60,
        { Hourly: > 0 } => 3_600,
        { Daily: > 0 } => 86_400,
        { Weekly: > 0 } => 7 * 86_400,
        _ => 0,
    };

    private static long FullestPercent(Volume volume, QuotaTable quotas)
    {
        long fullest = 0;
        ulong subject = volume.Super.QuotaCount == 0 ? ulong.MaxValue : quotas.Next(0);
        for (int read = 0; read < MaxQuotasRead && subject != ulong.MaxValue; read++)
        {
            ref readonly Quota quota = ref quotas.Get(subject);
            fullest = Math.Max(fullest,
                Math.Max(Percent(quota.Blocks, quota.MaxBlocks), Percent(quota.Inodes, quota.MaxInodes)));
            subject = quotas.Next(subject + 1);
        }
        return fullest;
    }

    private static long Percent(long used, long limit) => limit == 0 ? 0 : 100 * used / limit;
}
