using BfsDrive.Protocol;
using BfsTests.Snfsd;

namespace BfsTests.Replication.Liars;

/// <summary>
/// A mount returns its delegation when others need the drive (docs/internals/file-protocol.md, "Delegation"). One that
/// always returns it at the last moment, and requests it again as soon as it can, must not block the others for a sixth
/// of the time.
/// </summary>
public sealed class DelegationHolderTests : IDisposable
{
    private const long Millisecond = 1_000_000, Second = 1_000 * Millisecond, Step = 50 * Millisecond;

    private readonly TestVolume _volume = new();

    public void Dispose() => _volume.Dispose();

    [Fact]
    public void A_holder_that_always_returns_a_delegation_late_takes_a_small_part_of_the_others_time()
    {
        long waited = 0, start = _volume.NextTime, returnAt = long.MaxValue;
        while (_volume.NextTime < start + (120 * Second))
        {
            _volume.NextTime += Step;
            _volume.Client = 0;
            if (_volume.NextTime >= returnAt)
            {
                Assert.Equal(Errno.Ok, _volume.Call(FileOp.Return, TestVolume.NoArguments).Status);
                returnAt = long.MaxValue;
            }
            else if (returnAt == long.MaxValue)
            {
                _ = _volume.Delegate();
            }
            _volume.Client = 1;
            if (_volume.Call(FileOp.Recall, TestVolume.NoArguments).Status == Errno.EDELEGATED)
            {
                waited += Step;
                returnAt = Math.Min(returnAt, _volume.NextTime + (1_900 * Millisecond));
            }
        }
        Assert.InRange((double)waited / (120 * Second), 0, 0.05);
    }
}
