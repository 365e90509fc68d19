using System.Runtime.InteropServices;
using BfsCore.Model.Configuration;
using BfsCore.State;

namespace BfsCore.Engine.ReplicatedState;

/// <summary>
/// The <see cref="ClientRegistry"/> in the state, in bytes that the <see cref="ReplyTable"/> leaves unused. The first
/// page has the batch of its last change, a bit for each place that has a record, and the invitations' uses.
/// </summary>
/// <param name="start">The offset of the registry's part of the first page.</param>
/// <param name="recordAt">Gives the offset of the record for a client's index.</param>
internal sealed class RegistryTable(StateRegion region, long start, int clients, Func<int, long> recordAt)
{
    private const int BitsAt = sizeof(long), UsesAt = BitsAt + (ClientPlaces.MaxPlaces / 8);

    [StructLayout(LayoutKind.Sequential)]
    private readonly record struct Uses(int Invitation, int Count);

    /// <summary>The batch that last changed the registry; zero if there is no record.</summary>
    public SeqNum ChangedIn => new(region.Get<long>(start));

    /// <summary>Tolerates arbitrary bytes in the state.</summary>
    /// <exception cref="DamagedStateException">One of its pages is damaged.</exception>
    public IEnumerable<Registration> Read()
    {
        for (int client = 0; client < Math.Min(clients, ClientPlaces.MaxPlaces); client++)
        {
            if ((region.Get<byte>(start + BitsAt + (client / 8)) & (1 << (client % 8))) != 0)
            {
                yield return Registration.Read(region.Read(recordAt(client), Registration.SizeBytes)) with
                {
                    Principal = Limits.FirstClientId + client,
                };
            }
        }
        for (int id = ClientPlaces.FirstStandingId; ClientPlaces.IsStandingId(id); id++)
        {
            if (region.Get<Uses>(UsesOf(id)) is { Count: > 0 } uses)
            {
                yield return new Registration(id, 0) { Invitation = uses.Invitation, Uses = uses.Count };
            }
        }
    }

    public void Write(Registration record, SeqNum seq)
    {
        region.Modify<long>(start) = seq.Value;
        if (ClientPlaces.IsStandingId(record.Principal))
        {
            region.Modify<Uses>(UsesOf(record.Principal)) = new Uses(record.Invitation, record.Uses);
            return;
        }
        int client = record.Principal - Limits.FirstClientId;
        region.Modify<byte>(start + BitsAt + (client / 8)) |= (byte)(1 << (client % 8));
        record.Encode().CopyTo(region.Modify(recordAt(client), Registration.SizeBytes));
    }

    private long UsesOf(int id) => start + UsesAt + ((id - ClientPlaces.FirstStandingId) * Unsafe.SizeOf<Uses>());
}
