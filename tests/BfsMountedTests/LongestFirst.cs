using Xunit.Sdk;
using Xunit.v3;

[assembly: TestCollectionOrderer(typeof(BfsTests.Mounted.LongestFirst))]

namespace BfsTests.Mounted;

/// <summary>
/// Tests on drives run in three collections of about equal length, and spend much of their time waiting. These start
/// first; all other tests run beside them, on the extra threads that xunit.runner.json allows.
/// </summary>
public sealed class LongestFirst : ITestCollectionOrderer
{
    public IReadOnlyCollection<TTestCollection> OrderTestCollections<TTestCollection>(
        IReadOnlyCollection<TTestCollection> testCollections)
        where TTestCollection : ITestCollection =>
        [.. testCollections.OrderByDescending(
            c => c.TestCollectionDisplayName is "Mounted" or "Operating" or "Recovering")];
}
