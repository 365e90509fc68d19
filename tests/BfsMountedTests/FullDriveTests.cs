namespace BfsTests.Mounted;

/// <summary>A full drive with two mounts (docs/internals/file-protocol.md, "Retained files").</summary>
[Collection("Recovering")]
public sealed class FullDriveTests : ClusterTest
{
    /// <summary>The drive retains removed files because the second mount has a file open.</summary>
    [Theory]
    [InlineData("pages")]
    [InlineData("copies")]
    [Trait("Category", "Long")]
    public void The_space_of_a_removed_file_is_usable_at_once(string data)
    {
        Cluster.Start("--size", "32M", "--data", data);
        string first = Cluster.Mount(), second = Cluster.Mount("second"), noise = Cluster.PathOf("noise");
        Cluster.Work(first, $"""
            head -c 20M /dev/urandom > '{noise}'
            echo kept > kept
            exec 3< '{second}'/kept
            for round in 1 2; do
              fallocate -l 20M large
              stat '{second}'/large
              rm large
              dd if='{noise}' of=large bs=1M conv=fsync status=none
              cmp '{noise}' '{second}'/large
              rm large
            done
            """);
    }
}
