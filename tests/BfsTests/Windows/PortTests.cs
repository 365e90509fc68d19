using System.Net;
using System.Reflection;
using System.Runtime.InteropServices;
using System.Security.Cryptography;
using System.Text;
using BfsClient.Commands.Relays;
using BfsClient.Mount;
using BfsCore.Crypto;
using BfsCore.Net.Datagrams;

namespace BfsTests.Windows;

/// <summary>What takes the place of Linux' calls on Windows, as far as it can be tried here.</summary>
public class PortTests
{
    private static readonly byte[] s_message = Encoding.UTF8.GetBytes("message");

    /// <summary>
    /// The analyzer for platforms does not know that Windows has no libc. One class of each assembly says so, and has
    /// all these calls.
    /// </summary>
    [Fact]
    public void Calls_of_Linux_are_in_one_place_that_the_analyzer_knows()
    {
        const BindingFlags all = BindingFlags.Static | BindingFlags.Public | BindingFlags.NonPublic;
        foreach ((Assembly assembly, string place) in
            new[] { (typeof(Relay).Assembly, "Native"), (typeof(P256).Assembly, "LibC") })
        {
            Type[] callers = [.. assembly.GetTypes().Where(t =>
                t.GetMethods(all).Any(m => m.GetCustomAttribute<DllImportAttribute>() is { Value: "libc" }))];
            Assert.Equal([place], callers.Select(t => t.Name));
            Assert.NotEmpty(callers[0].GetCustomAttributes<OSPlatformAttribute>());
        }
    }

    [Fact]
    public void Managed_keys_agree_with_the_system_s()
    {
        using ECDsa system = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        using ManagedEcdsa managed = new();
        managed.ImportFromPem(system.ExportPkcs8PrivateKeyPem());
        Assert.True(system.VerifyData(s_message, managed.SignData(s_message, HashAlgorithmName.SHA256),
            HashAlgorithmName.SHA256));
        byte[] signature = system.SignData(s_message, HashAlgorithmName.SHA256);
        Assert.True(managed.VerifyData(s_message, signature, HashAlgorithmName.SHA256));
        signature[5] ^= 1;
        Assert.False(managed.VerifyData(s_message, signature, HashAlgorithmName.SHA256));

        using ECDiffieHellman there = ECDiffieHellman.Create(ECCurve.NamedCurves.nistP256);
        using ManagedEcdh here = new();
        using ECDiffieHellman same = ECDiffieHellman.Create(here.ExportParameters(true));
        Assert.Equal(same.DeriveRawSecretAgreement(there.PublicKey), here.DeriveRawSecretAgreement(there.PublicKey));
    }

    [Fact]
    public void Points_beside_the_curve_are_refused()
    {
        ECParameters key = ManagedKey.New().Export(withSecret: false);
        key.Q.Y![3] ^= 1;
        Assert.Throws<CryptographicException>(() => ManagedKey.From(key));
        Assert.ThrowsAny<CryptographicException>(() => P256.Agreement(key));
    }

    [Theory]
    [InlineData("127.0.0.1")]
    [InlineData("::1")]
    public void Datagrams_go_and_come_one_by_one(string host)
    {
        using UdpSocket one = new(new IPEndPoint(IPAddress.Parse(host), 0), oneByOne: true);
        using UdpSocket batches = new(new IPEndPoint(IPAddress.Parse(host), 0));
        Exchange(one, batches);
        Exchange(batches, one);

        static void Exchange(UdpSocket from, UdpSocket to)
        {
            SocketAddress address = to.LocalEndPoint.Serialize();
            for (byte i = 0; i < 40; i++)
            {
                from.Queue(address, [i], s_message);
            }
            from.QueueSame(address);
            from.Flush();
            Assert.Equal((41, 0), (from.Sent, from.Dropped));
            List<byte[]> received = [];
            for (int tries = 0; received.Count < 41 && tries < 1000; tries++)
            {
                int count = to.Incoming.Receive();
                for (int i = 0; i < count; i++)
                {
                    Assert.Equal(from.LocalEndPoint.Serialize().Buffer.Span[..8].ToArray(),
                        to.Incoming.Source(i)[..8].ToArray());
                    received.Add(to.Incoming.Datagram(i).ToArray());
                }
                Thread.Sleep(count == 0 ? 1 : 0);
            }
            Assert.Equal([.. Enumerable.Range(0, 40), 39], received.Select(r => (int)r[0]));
            Assert.All(received, r => Assert.Equal(s_message, r[1..]));
        }
    }

    [Fact]
    public void A_relay_is_asked_to_unmount()
    {
        int pid = Environment.ProcessId;
        List<bool> asked = [];
        var pipe = new PipeEndpoint(pid);
        using (new RelayControl(pipe, (lazy, done) =>
        {
            asked.Add(lazy);
            done(new MountResult(lazy ? "" : "B:\\ is in use"));
        }, snapshot: null!))
        {
            Assert.Equal("B:\\ is in use", RelayControl.AskToUnmount(pipe, pid, lazy: false));
            Assert.Equal("", RelayControl.AskToUnmount(pipe, pid, lazy: true));
        }
        Assert.Equal([false, true], asked);
    }
}
