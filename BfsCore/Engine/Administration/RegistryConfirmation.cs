using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Engine.Syncing;
using BfsCore.Messages.Members;
using BfsCore.Model.Configuration;

namespace BfsCore.Engine.Administration;

/// <summary>Makes the state's registry durable, and only then uses its keys and signs its pages.</summary>
internal sealed class RegistryConfirmation(ReplicaCore core, StateMachine machine, Members members, DiskProgress disk,
    DurableReplies durable)
{
    /// <summary>The last answer for each page: a flood of queries costs no signing.</summary>
    private readonly Dictionary<int, (ClientRegistry Of, byte[] Signed)> _pages = [];

    /// <summary>The last registry that is known to be durable; null until there is one.</summary>
    private ClientRegistry? _confirmed;

    public void FollowState()
    {
        ClientRegistry registry = members.InForce.Registry;
        if (registry == _confirmed || !machine.IsReady)
        {
            return;
        }
        SeqNum seq = machine.Replies.Registry.ChangedIn;
        bool isDurable = seq <= machine.LastCommitted && seq <= disk.Durable;
        if (isDurable || (seq <= core.Marks.Stable && !core.Mode.IsProvisional))
        {
            core.Peers.Apply(registry);
        }
        if (isDurable)
        {
            _confirmed = registry;
            return;
        }
        durable.AwaitRegistration(seq);
    }

    /// <returns>A <see cref="RegistryPage"/> with its signature.</returns>
    public ReadOnlySpan<byte> Page(int index)
    {
        if (_confirmed is null)
        {
            return RegistryPage.Unknown;
        }
        (ClientRegistry? of, byte[]? signed) = _pages.GetValueOrDefault(index);
        if (of == _confirmed)
        {
            return signed;
        }
        byte[] content = RegistryPage.Of(_confirmed, index).Encode();
        if (signed is null || !signed.AsSpan(..^RegistryPage.SignatureBytes).SequenceEqual(content))
        {
            signed = [.. content, .. new byte[RegistryPage.SignatureBytes]];
            core.Keys.Sign(RegistryPage.Statement(content), signed.AsSpan(content.Length));
        }
        _pages[index] = (_confirmed, signed);
        return signed;
    }
}
