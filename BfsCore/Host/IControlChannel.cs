using BfsCore.Hosting;

namespace BfsCore.Host;

/// <summary>The replica's end of the channel to its recovery monitor.</summary>
internal interface IControlChannel
{
    /// <summary>Calls <paramref name="onLine"/> for every later line, on the loop's thread.</summary>
    void Attach(EventLoop loop, Action<ControlLine> onLine);

    void Send(ControlLine line);
}
