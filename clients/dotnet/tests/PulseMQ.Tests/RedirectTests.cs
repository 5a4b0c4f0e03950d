namespace PulseMQ.Tests;

/// <summary>Every backoff and timeout here lasts an hour, so waiting for one fails.</summary>
internal static class RedirectTests
{
    private static readonly Partition Partition = new("t", 0);

    public static Task EveryReceiverOfAHintSkipsItsBackoffOnce() => Run((_, cluster) =>
    {
        var second = Backoff.Retry();
        Assert.Equal(true, Recover(cluster, Redirect(2, 2)).IsCompleted);
        Assert.Equal(true, Recover(cluster, Redirect(2, 2), second).IsCompleted);
        Assert.Equal(true, Recover(cluster, Redirect(2, 3), second).IsCompleted);
        Assert.Equal(false, Recover(cluster, Redirect(2, 3), second).IsCompleted);
        return Task.CompletedTask;
    });

    public static Task NewerMetadataEndsABackoff() => Run(async (fake, cluster) =>
    {
        fake.Leader = (2, 2);
        await Recover(cluster, Error(Code.ShuttingDown));
        Assert.Equal(2u, await Leader(cluster));
    });

    public static Task OlderMetadataReplacesOnlyAHintThatFailed() => Run(async (_, cluster) =>
    {
        var backoff = Backoff.Retry();
        await Recover(cluster, Redirect(2, 2), backoff);
        await cluster.Metadata.Refresh("t");
        Assert.Equal(2u, await Leader(cluster));
        Loop.Forget(Recover(cluster, Error(Code.NotLeader), backoff));
        await cluster.Metadata.Refresh("t");
        Assert.Equal(1u, await Leader(cluster));
    });

    public static Task AClientLeavesALeaderThatItIsStillDialing() => Run(async (fake, cluster) =>
    {
        fake.On<HelloRequest>(request =>
        {
            if (request.Node == 2)
            {
                request.Respond(FakeCluster.Hello(2));
            }
        });
        (await cluster.Pool.To(1, Lane.Produce)).Close(new IOException("the node has stopped"));
        var leader = Leader(cluster);
        fake.Leader = (2, 2);
        Assert.Equal(2u, await leader);
    });

    public static Task ARedirectEndsTheReconnectBackoff() => Run(async (fake, cluster) =>
    {
        fake.On<HelloRequest>(request => request.Fail(Error(Code.UnsupportedVersion)));
        await Recover(cluster, Redirect(2, 2));
        await Assert.Fails<MqException>(Leader(cluster));
        fake.On<HelloRequest>(request => request.Respond(FakeCluster.Hello(request.Node)));
        await Recover(cluster, Redirect(2, 3));
        Assert.Equal(2u, await Leader(cluster));
    });

    public static Task LookupsLeaveASeedThatKeepsClosingTheirConnection() => Run(async (_, cluster) =>
    {
        for (var attempt = 1; await cluster.Pool.Any() is { Hello.NodeId: 1 } seed; attempt++)
        {
            Assert.True(attempt < 200, "expected a connection to node 2");
            seed.Close(MqException.Closed("connection"));
        }
    });

    internal static Failure Redirect(uint node, int epoch) => Error(Code.NotLeader) with
    {
        Leader = new() { NodeId = node, LeaderEpoch = epoch, Address = "" },
    };

    private static Failure Error(Code code) => new() { Code = code, Text = "", WaitMs = 3_600_000 };

    private static Task Recover(Cluster cluster, Failure failure, Backoff? backoff = null) =>
        cluster.Metadata.Recover(Partition, new(failure), backoff ?? Backoff.Retry());

    private static async Task<uint> Leader(Cluster cluster) =>
        (await cluster.Leader(Partition, Lane.Produce)).Connection.Hello.NodeId;

    private static async Task Run(Func<FakeCluster, Cluster, Task> test)
    {
        using var fake = new FakeCluster();
        var options = new ClientOptions { ConnectTimeout = TimeSpan.FromHours(1) };
        var cluster = new Cluster([Address.Parse(fake.Address(1))], options);
        await cluster.Loop.Run(async () =>
        {
            Assert.Equal(1u, await Leader(cluster));
            await test(fake, cluster);
            await cluster.Close(Deadline.Never);
        });
    }
}
