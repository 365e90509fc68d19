using BfsCore.Hosting.Recovery;

namespace BfsCore.Hosting.Replicas;

/// <summary>The replica's end of the lines to and from its recovery monitor.</summary>
internal interface IControlChannel
{
    /// <summary>From now on calls <paramref name="onLine"/> for every line, on the loop's thread.</summary>
    void Attach(EventLoop loop, Action<ControlLine> onLine);

    void Send(ControlLine line);
}
