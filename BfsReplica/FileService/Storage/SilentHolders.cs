using System.Runtime.InteropServices;
using BfsDrive.Protocol;

namespace BfsReplica.FileService.Storage;

/// <summary>
/// The holders that have not answered a recall or a snapshot. The replicas cannot tell one that has died from one that
/// is cut off with changes in its queue. So the next snapshot gets a provisional mark, and later ones do not wait. If
/// changes arrive, every snapshot that lacks them is marked; if none can arrive any more, the provisional mark goes.
/// </summary>
internal sealed class SilentHolders(Volume volume)
{
    private const int PerPage = Volume.BlockBytes / sizeof(ulong);

    private SnapshotCatalog Catalog => volume.Catalog;

    private uint Epoch => volume.Super.Snapshots.Epoch;

    private SilentHolder this[int client] =>
        MemoryMarshal.Cast<byte, SilentHolder>(Annex.Read(volume, PageOf(client))) is { IsEmpty: false } page
            ? page[client % PerPage] : default;

    /// <summary>Whether a client has not answered since it fell silent.</summary>
    public bool Contains(int client) => this[client].State is Silence.Unreported or Silence.Reported;

    /// <summary>A revocation cannot fail, so on a full drive this takes a block of the reserve for removals.</summary>
    public void Add(int client)
    {
        if (!volume.Has(Feature.ExactSnapshots) || Contains(client))
        {
            return;
        }
        if (this[client].State == Silence.Ended)
        {
            MarkSince(this[client].Epoch);
        }
        Set(client, new SilentHolder(Epoch, Silence.Unreported));
    }

    /// <summary>No change of the client's former delegation can arrive any more.</summary>
    public void Remove(int client)
    {
        SilentHolder holder = this[client];
        if (holder.State == Silence.None)
        {
            return;
        }
        Set(client, default);
        int place = FirstSince(holder.Epoch);
        if (holder.State == Silence.Reported && place >= 0 && Catalog[place].Epoch == holder.Epoch
            && !Catalog[place].IsMarkFinal && ClientsWith(holder).Count == 0)
        {
            Catalog.Change(place).Flags &= ~SnapshotFlags.MissesMount;
        }
    }

    /// <summary>The client has written back changes.</summary>
    /// <param name="isHolder">It still has its delegation, so new snapshots wait for it again.</param>
    public void NoteChanges(int client, bool isHolder)
    {
        if (this[client].State == Silence.None)
        {
            return;
        }
        MarkSince(this[client].Epoch);
        Set(client, isHolder && !volume.Super.Snapshots.IsPending ? default : new SilentHolder(Epoch, Silence.Ended));
    }

    /// <summary>For the snapshot that ends the present epoch.</summary>
    /// <returns>Whether a holder is silent that no earlier snapshot has reported.</returns>
    public bool Report() =>
        Replace(new SilentHolder(Epoch, Silence.Unreported), new SilentHolder(Epoch, Silence.Reported));

    /// <summary>A snapshot is withdrawn, so the next one must report its silent holders.</summary>
    public void PassOn(int place)
    {
        var reported = new SilentHolder(Catalog[place].Epoch, Silence.Reported);
        int next = Catalog.After(place);
        if (next < 0)
        {
            Replace(reported, new SilentHolder(Epoch, Silence.Unreported));
        }
        else if (Replace(reported, reported with { Epoch = Catalog[next].Epoch }))
        {
            Catalog.Change(next).Flags |= SnapshotFlags.MissesMount;
        }
    }

    private static AnnexPage PageOf(int client) => AnnexPage.SilentHolders + (client / PerPage);

    private void Set(int client, SilentHolder holder)
    {
        Span<byte> page = Annex.Change(volume, PageOf(client));
        MemoryMarshal.Cast<byte, SilentHolder>(page)[client % PerPage] = holder;
        if (!page.ContainsAnyExcept((byte)0))
        {
            Annex.Free(volume, PageOf(client));
        }
    }

    private List<int> ClientsWith(SilentHolder holder) =>
        [.. Enumerable.Range(0, Volume.MaxClients).Where(client => this[client] == holder)];

    /// <returns>Whether any client had that entry.</returns>
    private bool Replace(SilentHolder old, SilentHolder now)
    {
        List<int> clients = ClientsWith(old);
        clients.ForEach(client => Set(client, now));
        return clients.Count > 0;
    }

    /// <returns>The place of the oldest readable snapshot from an epoch on; -1 if there is none.</returns>
    private int FirstSince(uint epoch)
    {
        int first = -1;
        for (int place = Catalog.Before(Catalog.Count); place >= 0 && Catalog[place].Epoch >= epoch;
            place = Catalog.Before(place))
        {
            first = place;
        }
        return first;
    }

    private void MarkSince(uint epoch)
    {
        for (int place = FirstSince(epoch); place >= 0; place = Catalog.After(place))
        {
            ref Snapshot snapshot = ref Catalog.Change(place);
            (snapshot.Flags, snapshot.IsMarkFinal) = (snapshot.Flags | SnapshotFlags.MissesMount, true);
        }
    }
}

/// <summary>Frozen numbers.</summary>
internal enum Silence
{
    None = 0,

    /// <summary>No snapshot was taken since it began.</summary>
    Unreported = 1,

    /// <summary>The first snapshot since has the provisional mark.</summary>
    Reported = 2,

    /// <summary>The client has sent changes, and more may follow.</summary>
    Ended = 3,
}

/// <summary>An entry of the annex, for each client.</summary>
/// <param name="Epoch">That of the first snapshot which lacks the client's next changes.</param>
[StructLayout(LayoutKind.Sequential)]
internal readonly record struct SilentHolder(uint Epoch, Silence State);
