using BfsClient.Commands.Terminal;
using BfsCore;

namespace BfsTests.Mounted;

[Collection("Operating")]
public sealed class KeyFingerprintTests : ClusterTest
{
    [Fact]
    public void A_member_shows_the_fingerprint_of_its_client_key_without_a_mount()
    {
        Cluster.Init("--size", "64M", "--clients", "1");
        ClientInfo client = Cluster.Config.FindClient(new ClientId(Limits.FirstClientId))!;

        Assert.StartsWith($"{PublicKeyText.Fingerprint(client.PublicKey.Span)}  client {Limits.FirstClientId} ",
            Bfs("key", "--fingerprint"), StringComparison.Ordinal);
    }
}
