using System.Runtime.InteropServices;

namespace BfsClient.Commands.Terminal;

/// <summary>
/// Handles SIGTERM and SIGINT for a command that serves until it is stopped. The command may end for another reason
/// just as a signal is sent: systemd unmounts a drive and then signals its relay. So the handlers outlive the service,
/// and the next signal leaves the process to finish and to set its exit code. One more ends it.
/// </summary>
internal sealed class StopSignals : IDisposable
{
    // A registration that is collected is undone.
    private static readonly List<PosixSignalRegistration> s_registrations = [];

    private readonly Action<PosixSignal> _stop;
    private readonly Lock _gate = new();
    private bool _hasEnded, _hasIgnored;

    /// <param name="stop">Called on another thread for each signal, and never after the disposal.</param>
    public StopSignals(Action<PosixSignal> stop)
    {
        _stop = stop;
        s_registrations.Add(PosixSignalRegistration.Create(PosixSignal.SIGTERM, Handle));
        s_registrations.Add(PosixSignalRegistration.Create(PosixSignal.SIGINT, Handle));
    }

    public void Dispose()
    {
        lock (_gate)
        {
            _hasEnded = true;
        }
    }

    private void Handle(PosixSignalContext context)
    {
        lock (_gate)
        {
            context.Cancel = !_hasIgnored;
            _hasIgnored = _hasEnded;
            if (!_hasEnded)
            {
                _stop(context.Signal);
            }
        }
    }
}
