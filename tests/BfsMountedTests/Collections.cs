namespace BfsTests.Mounted;

// Tests on drives spend much of their time waiting, so four collections of about equal length run side by side. The
// tests of one collection run one after the other, and can borrow its cluster.

[CollectionDefinition("Mounted")]
public sealed class MountedTests : ICollectionFixture<SharedCluster>;

[CollectionDefinition("Operating")]
public sealed class OperatingTests : ICollectionFixture<SharedCluster>;

[CollectionDefinition("Recovering")]
public sealed class RecoveringTests : ICollectionFixture<SharedCluster>;

/// <summary>Lends no cluster, which would be idle for most of the time.</summary>
[CollectionDefinition("Restarting")]
public sealed class RestartingTests;

/// <summary>Builds and the examples' clients have time limits, so no other cluster runs beside them.</summary>
[CollectionDefinition("Building", DisableParallelization = true)]
public sealed class BuildingTests;

[CollectionDefinition("Rings", DisableParallelization = true)]
public sealed class TestsWithRings : ICollectionFixture<RingSwitch>, ICollectionFixture<SharedCluster>;
