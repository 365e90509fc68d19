using Xunit.Sdk;
using Xunit.v3;

[assembly: TestCollectionOrderer(typeof(BfsTests.LongestFirst))]

namespace BfsTests;

/// <summary>
/// Tests on drives form two long rows, in which much is waited for. They begin at once, and all other tests run beside
/// them, on the threads that xunit.runner.json adds for that.
/// </summary>
public sealed class LongestFirst : ITestCollectionOrderer
{
    public IReadOnlyCollection<TTestCollection> OrderTestCollections<TTestCollection>(
        IReadOnlyCollection<TTestCollection> testCollections)
        where TTestCollection : ITestCollection =>
        [.. testCollections.OrderByDescending(c => c.TestCollectionDisplayName is "Mounted" or "Recovering")];
}
