namespace BfsTests.Mounted;

/// <summary>
/// Has the kernel offer FUSE over io_uring while the tests of that run, if they may. The switch is the machine's, so
/// these tests run alone; it does nothing to what is mounted already.
/// </summary>
public sealed class RingSwitch : IDisposable
{
    private const string Parameter = "/sys/module/fuse/parameters/enable_uring";

    private readonly bool _wasSet;

    public RingSwitch()
    {
        try
        {
            if (!IsOn)
            {
                File.WriteAllText(Parameter, "Y");
                _wasSet = true;
            }
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // The tests say that they are skipped.
        }
    }

    public static bool IsOn => File.Exists(Parameter) && File.ReadAllText(Parameter).StartsWith('Y');

    public void Dispose()
    {
        if (_wasSet)
        {
            File.WriteAllText(Parameter, "N");
        }
    }
}
