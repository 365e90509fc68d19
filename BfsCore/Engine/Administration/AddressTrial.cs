using BfsCore.Engine.Core;

namespace BfsCore.Engine.Administration;

/// <summary>
/// Finds a replica whose move this one has missed, when too few others are left to confirm the move. While that
/// replica's session keys are missing or wrong, its old and its new address are tried in turn. That is safe, because an
/// address grants nothing: only the holder of the replica's key can authenticate.
/// </summary>
internal sealed class AddressTrial(ReplicaId self, Peers peers, INetwork network, Agenda agenda)
{
    /// <summary>
    /// Rounds with missing or wrong keys before the other address is tried. Every key refresh causes one such round.
    /// </summary>
    private const int Patience = 4;

    private int _troubledRounds;

    /// <summary>The unconfirmed move whose address is in use.</summary>
    private MemberChange? _tried;

    /// <param name="move">An authorized move that is not confirmed; null if none is known.</param>
    /// <param name="troubled">One bit for each replica whose key was missing or wrong in this round.</param>
    public void OnRound(MemberChange? move, ulong troubled)
    {
        move = _tried ?? move;
        if (move is null || move.Principal == self.Value || (troubled >> move.Principal & 1) == 0
            || ++_troubledRounds < Patience)
        {
            return;
        }
        _troubledRounds = 0;
        if (_tried is null)
        {
            _tried = move;
            SendTo(move.Principal, move.Host, move.Port);
        }
        else
        {
            End();
        }
    }

    /// <summary>The trial ends once the move, or another change in its place, is applied.</summary>
    public void OnApplied()
    {
        if (_tried?.Number <= peers.Applied.LastNumber)
        {
            End();
        }
    }

    private void End()
    {
        ReplicaInfo replica = peers.Applied.Replicas[_tried!.Principal];
        _tried = null;
        SendTo(replica.Id.Value, replica.Host, replica.Port);
    }

    private void SendTo(int replica, string host, int port)
    {
        network.Move(new ReplicaId(replica), host, port);
        // A channel to a new address needs new keys.
        agenda.PostKeyRefresh();
    }
}
