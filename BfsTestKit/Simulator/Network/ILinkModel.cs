using BfsCore.Model.Configuration;

namespace BfsSim.Network;

/// <summary>Links with a rate, and what the nodes' transports would report of them. Nodes are addresses.</summary>
internal interface ILinkModel
{
    /// <returns>How long the links delay the message; null if it is dropped.</returns>
    long? Transmit(int from, int to, byte[] message);

    /// <inheritdoc cref="ILinkMonitor.StateOf"/>
    LinkState StateOf(int node, int replica);

    /// <inheritdoc cref="ILinkMonitor.MicrosSinceDelivery"/>
    long MicrosSinceDelivery(int client, int replica, int slot);
}
