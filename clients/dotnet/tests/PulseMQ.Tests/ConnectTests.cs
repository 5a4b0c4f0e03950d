using System.Net.Sockets;
using System.Text;

namespace PulseMQ.Tests;

internal static class ConnectTests
{
    public static void AddressesAreRead()
    {
        var (addresses, tls) = Address.ParseSeeds("mqs://a:1, b,[::1]:2");
        Assert.Equal([new("a", 1), new("b", 9090), new("::1", 2)], addresses);
        Assert.True(tls, "mqs:// is TLS");
        foreach (
            var wrong in new[] { "", "http://a", "a:0", "a/b", "mq://a,mqs://b", "u:hidden@a" })
        {
            var refusal = Assert.Throws<ArgumentException>(() => Address.ParseSeeds(wrong));
            Assert.True(!refusal.Message.Contains("hidden"), "the secret is repeated");
        }
    }

    public static async Task ABrokerBeforeRelease09IsRefused()
    {
        using var cluster = new FakeCluster();
        cluster.On<HelloRequest>(r => r.Respond(FakeCluster.Hello(r.Node) with { BrokerVersion = "0.8.0" }));
        await using var client = new MqClient(cluster.Address(1), new() { OnWarning = (_, _) => { } });
        Task[] calls =
        [
            MqClient.ConnectAsync(cluster.Address(1)),
            client.CreateProducer().SendAsync("t", "one"),
            client.CreateGroupConsumer("g", ["t"]).FirstAsync().AsTask(),
            client.CreateQueueConsumer("q", ["t"]).FirstAsync().AsTask(),
        ];
        foreach (var error in await Task.WhenAll(calls.Select(Assert.Fails<MqException>)))
        {
            Assert.True(error.Message.Contains("upgrade it to 0.9 or later"), $"got {error}");
        }
    }

    public static void DialErrorsStartWithTheCause()
    {
        const string Down = "node 3 is down (connection refused at mq3:9090)";
        const string Hint =
            " or advertises the wrong address; check its network.advertised-host and "
            + "network.advertised-port (or listeners.NAME.*)";
        Assert.Equal(Down, Describe(SocketError.ConnectionRefused, reachedBefore: true));
        Assert.Equal(Down + Hint, Describe(SocketError.ConnectionRefused, reachedBefore: false));
        Assert.Equal(
            "node 3 is unreachable (unknown host at mq3:9090)",
            Describe(SocketError.HostNotFound, reachedBefore: true));

        static string Describe(SocketError error, bool reachedBefore)
        {
            var failure = DialErrors.At(new("mq3", 9090), new SocketException((int)error));
            return DialErrors.OfNode(3, failure, reachedBefore).Message;
        }
    }

    /// <summary>The exchange of RFC 7677, section 3.</summary>
    public static void ScramProvesAndVerifies()
    {
        const string Nonce = "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
        var scram = new Scram("user", "pencil", Nonce[..20]);
        Assert.Throws<MqException>(() => Proof(Nonce, 4095));
        Assert.Throws<MqException>(() => Proof("another", 4096));
        Assert.Equal(
            $"c=biws,r={Nonce},p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=", Proof(Nonce, 4096));
        scram.Verify("v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="u8);
        Assert.Throws<MqException>(() => scram.Verify("v="u8));

        string Proof(string nonce, int count) =>
            scram.Proof(Encoding.UTF8.GetBytes($"r={nonce},s=W22ZaJ0SNY7soEsUEjb6gQ==,i={count}"));
    }
}
