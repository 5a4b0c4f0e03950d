using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using PulseMQ.Hosting;
using static PulseMQ.Tests.FakeCluster;

namespace PulseMQ.Tests;

/// <summary>A password that stays wrong ends a consumer, and other rejections don't.</summary>
internal static class LoginTests
{
    private static readonly Failure Rejected = Ok with { Code = Code.Unauthenticated };
    private static readonly Failure Invalid = Rejected with { CredentialsInvalid = true };
    private static readonly Failure Disabled = Rejected with { PrincipalDisabled = true };
    private static readonly ClientOptions Impatient =
        new() { Credentials = Credentials.User("ann", "old"), PasswordPatience = TimeSpan.Zero };
    private static readonly ClientOptions WithToken =
        new() { Credentials = Credentials.Token(_ => Task.FromResult("token")) };

    public static async Task OnlyAnUnbrokenRunOfInvalidPasswordsIsPermanent()
    {
        var patience = TimeSpan.FromSeconds(1);
        var rejections = Enumerable.Range(0, 4).Select(_ => new PasswordRejections(patience)).ToList();
        Assert.True(rejections.All(each => each.Rejected(Invalid).Temporary), "expected Temporary");
        await Task.Delay(1.1 * patience);
        rejections[1].Accepted();
        Assert.True(rejections[2].Rejected(Rejected).Temporary, "expected Temporary");
        Assert.Equal("the user is disabled", rejections[3].Rejected(Disabled).Details.Text);
        Assert.Equal([false, true, true, true], rejections.Select(each => each.Rejected(Invalid).Temporary));
    }

    public static async Task ThePermanentErrorEndsAPlainConsumer()
    {
        using var cluster = RejectingLogins();
        await using var client = new MqClient(cluster.Address(1), Impatient);
        var (consumer, partition) = (client.CreateConsumer(), new Partition("t", 0));
        await consumer.AssignAsync(partition, Position.Earliest);
        await AssertEnded(consumer.PollAsync(1, Assert.Patience).AsTask());
        await AssertEnded(consumer.SeekAsync(partition, Position.Earliest));
        await AssertEnded(consumer.AssignAsync(partition, Position.Earliest));
        await AssertEnded(consumer.PollAsync(1, TimeSpan.Zero).AsTask());

        static async Task AssertEnded(Task call)
        {
            var error = await Assert.Fails<MqException>(call);
            Assert.True(
                error is not PartitionException and { Code: Code.Unauthenticated, Temporary: false },
                $"got {error}");
        }
    }

    public static async Task AHostedWorkerThatStopsItsHostSetsTheExitCode()
    {
        using var cluster = RejectingLogins();
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Services.AddPulseMQ(mq => (mq.Brokers, mq.Client) = (cluster.Address(1), Impatient))
            .AddWorker<string, Idle>("t");
        Environment.ExitCode = 0;
        await builder.Build().RunAsync();
        Assert.Equal(1, Environment.ExitCode);
    }

    public static void ATokenNeedsTlsExceptOnLoopback()
    {
        string[] loopback = ["localhost", "LOCALHOST", "127.0.0.1", "127.9.8.7", "::1"];
        Assert.True(loopback.All(host => Allows(WithToken, host)), "expected loopback to be allowed");
        foreach (var host in (string[])["mq.invalid", "localhost.invalid", "127.0.0.1.invalid", "192.0.2.1", "::"])
        {
            Assert.True(!Allows(WithToken, host), $"expected an objection to {host}");
            ClientOptions[] safe =
                [WithToken with { Tls = new() }, WithToken with { AllowPlaintextToken = true }, Impatient];
            Assert.True(safe.All(options => Allows(options, host)), $"expected no objection to {host}");
        }

        // The constructor makes no connection.
        var error = Assert.Throws<ArgumentException>(() => _ = new MqClient("localhost,mq.invalid", WithToken));
        Assert.True(error.Message.Contains("use mqs://, or set AllowPlaintextToken"), $"got {error}");

        static bool Allows(ClientOptions options, string host) =>
            PlaintextTokens.Objection(options, new(host, 9090)) is null;
    }

    public static async Task AnAddressThatIsLearnedLaterGetsNoPlaintextToken()
    {
        using var fake = new FakeCluster();
        var cluster = new Cluster([Address.Parse(fake.Address(1))], WithToken);
        await cluster.Loop.Run(cluster.Pool.Any);

        // This address does not count as loopback, but could only reach the fake broker's port.
        var error = await Assert.Fails<MqException>(cluster.Loop.Run(() =>
        {
            cluster.Pool.Advertised[2] = Address.Parse(fake.Address(2)) with { Host = "0.0.0.0" };
            return cluster.Node(2, Lane.Consume);
        }));
        Assert.True(
            error.Message.Contains("AllowPlaintextToken") && !error.Temporary && !cluster.Retries(error),
            $"got {error}");
        await cluster.Loop.Run(() => cluster.Close(default));
    }

    private static FakeCluster RejectingLogins()
    {
        var cluster = new FakeCluster();
        cluster.On<HelloRequest>(r => r.Respond(Hello(r.Node) with { Mechanisms = ["SCRAM-SHA-256"] }));
        cluster.On<AuthRequest>(request => request.Fail(Invalid));
        return cluster;
    }

    private sealed class Idle : IJobHandler<string>
    {
        public Task HandleAsync(string value, QueueMessage job, CancellationToken cancel) =>
            Task.CompletedTask;
    }
}
