using BfsCore.Hosting;
using BfsCore.Hosting.Storage;
using BfsCore.Storage.Image;

namespace BfsCore.Host;

/// <summary>Tells whether a start has failed because of the stored state, which a recovery may set aside.</summary>
internal sealed class StateReading(StateFiles files)
{
    /// <summary>Stays true if a step throws.</summary>
    private bool _isReading;

    /// <summary>Runs a step of the start that reads the stored state.</summary>
    public T Run<T>(Func<T> step)
    {
        _isReading = true;
        T result = step();
        _isReading = false;
        return result;
    }

    /// <summary>
    /// Whether a step failed because of the state's content: both copies of the stable store are damaged, the image
    /// contradicts its description, or the files break an invariant. Disk, memory and version errors prove nothing.
    /// </summary>
    public bool ProvesDamage(Exception failure) => _isReading && failure switch
    {
        ClusterFileException or BfsAssertException or IndexOutOfRangeException or ArgumentOutOfRangeException
            or OverflowException => true,
        StateFileException { InnerException: null } => files.ImageIsTooLong,
        _ => false,
    };
}
