using System.Collections.Concurrent;
using static PulseMQ.Tests.FakeCluster;

namespace PulseMQ.Tests;

/// <summary>Node 1 leads the topic "t". The client's timeouts last an hour, so only a watch ends a connection.</summary>
internal static class LeaderWatchTests
{
    private static readonly TimeSpan Hour = TimeSpan.FromHours(1);
    private static readonly Partition Partition = new("t", 0);

    public static Task ASilentLeaderLosesAllConnectionsOnceItIsReplaced() => Run(async (fake, cluster) =>
    {
        // The node still responds to PING, so only the list of silent nodes can end its connections.
        var connections = await Task.WhenAll(Enum.GetValues<Lane>().Select(lane => cluster.Pool.To(1, lane)));
        IgnoreMetadataAt(fake, 1);
        fake.Silent = [1];
        fake.Leader = (2, 2);
        await Task.WhenAll(connections.Select(each => each.Ended));
        Assert.Equal(2u, (await cluster.Leader(Partition, Lane.Produce)).Connection.Hello.NodeId);
    });

    public static Task AFormerLeaderThatIsNotListedAsSilentMustRespondToAPing() => Run(async (fake, cluster) =>
    {
        var connection = await cluster.Pool.To(1, Lane.Consume);
        IgnoreMetadataAt(fake, 1);
        fake.On<PingRequest>(_ => { });
        fake.Leader = (2, 2);
        await connection.Ended;
    });

    public static Task APingConfirmsASilentNodeThatIsListedWithoutNews() => Run(async (fake, cluster) =>
    {
        // A watch's first response is news, so both watches must be past it.
        await Until(() => cluster.Pool.Watched.Count == 2);
        var connection = await cluster.Pool.To(2, Lane.Consume);
        ConcurrentQueue<Request> pings = [];
        fake.On<PingRequest>(pings.Enqueue);
        fake.Silent = [2];
        await Until(() => !pings.IsEmpty);
        await connection.Ended;
    });

    public static Task AWatchDoesNotCacheATopicThatWasDroppedMeanwhile() => Run(async (_, cluster) =>
    {
        var refreshing = cluster.Metadata.RefreshAll(await cluster.Pool.To(1, Lane.Produce), 2, Deadline.Never);
        cluster.Metadata.Forget("t");
        await refreshing;
        Assert.True(cluster.Metadata.Known("t") is null, "expected no cached topic");
    });

    public static Task ABrokerThatRespondsToThePingKeepsItsConnection() => Run(async (_, cluster) =>
    {
        var connection = await cluster.Pool.To(1, Lane.Consume);
        await connection.GiveUpUnlessHeard();
        Assert.True(connection.IsOpen, "expected an open connection");
    });

    public static Task ASlowLeaderKeepsItsConnections() => Run(async (fake, cluster) =>
    {
        var connections = await Task.WhenAll(Enum.GetValues<Lane>().Select(lane => cluster.Pool.To(1, lane)));
        var watches = IgnoreMetadataAt(fake, 1);
        fake.On<PingRequest>(_ => { });
        fake.Silent = [1];
        fake.Leader = (1, 2);

        // Two late watches take longer than the wait for a PING that the first would have caused.
        await Until(() => watches.Count >= 3 && cluster.Metadata.Known("t")!.Epoch == 2);
        Assert.True(connections.All(each => each.IsOpen), "expected open connections");
    });

    public static Task LookupsUseTheBrokerWithTheNewestMetadata() => Run(async (fake, cluster) =>
    {
        fake.On<MetadataRequest>(r => r.Respond(fake.Metadata(r) with { MetadataEpoch = r.Node }));
        await Until(() => cluster.Pool.Watched.Count == 2 && cluster.Metadata.ReadAt == 2);
        for (var lookup = 0; lookup < 20; lookup++)
        {
            Assert.Equal(2u, (await cluster.Pool.Any()).Hello.NodeId);
        }
    });

    public static Task ATopicFromAnOutdatedBrokerIsReadAgain() => Run(async (fake, cluster) =>
    {
        fake.On<MetadataRequest>(r => r.Respond(fake.Metadata(r) with { MetadataEpoch = r.Node }));
        await Until(() => cluster.Metadata.Known("t")!.Epoch == 2);
        fake.On<MetadataRequest>(r => r.Respond(fake.Metadata(r) with
        {
            MetadataEpoch = r.Frame.As<MetadataRequest>().Selection == TopicSelection.Names ? 1u : 2u,
        }));
        cluster.Metadata.Forget("t");
        Assert.Equal(1ul, (await cluster.Metadata.Refresh("t")).Epoch);
        await Until(() => cluster.Metadata.Known("t")!.Epoch == 2);
    });

    public static Task AWatchDoesNotDelayABatchThatNeedsTheWholeWindow() => Run(async (fake, cluster) =>
    {
        await Until(() => cluster.Metadata.ReadAt == 1);
        var watches = IgnoreMetadataAt(fake, 1, epochMin: 1);
        await Until(() => !watches.IsEmpty);
        fake.On<ProduceRequest>(request => request.Respond(Stored));
        var batch = Empty<ProduceRequest>() with { Batch = new byte[Hello(1).WindowBytes] };
        await cluster.CallLeader<ProduceResponse>(Partition, Lane.Produce, batch.Write);
    });

    public static Task AWatchDoesNotRetryRejectedCredentials() => Run(async (fake, cluster) =>
    {
        await Until(() => cluster.Pool.Watched.Count == 2);
        var (logins, rounds) = (0, 0);
        fake.On<HelloRequest>(request =>
        {
            Interlocked.Increment(ref logins);
            request.Fail(Ok with { Code = Code.Unauthenticated });
        });
        (await cluster.Pool.To(2, Lane.Produce)).GiveUp();
        await Until(() => Volatile.Read(ref logins) > 0);

        // The other watch continues, and its rounds measure the time.
        fake.On<MetadataRequest>(request =>
        {
            Interlocked.Increment(ref rounds);
            request.Respond(fake.Metadata(request));
        });
        await Until(() => Volatile.Read(ref rounds) >= 6);
        Assert.Equal(1, logins);
    });

    /// <summary>Leaves a node's METADATA requests without a response, and collects them.</summary>
    private static ConcurrentQueue<Request> IgnoreMetadataAt(FakeCluster fake, uint node, ulong epochMin = 0)
    {
        ConcurrentQueue<Request> ignored = [];
        fake.On<MetadataRequest>(request =>
        {
            if (request.Node == node && request.Frame.As<MetadataRequest>().WatchEpoch >= epochMin)
            {
                ignored.Enqueue(request);
            }
            else
            {
                request.Respond(fake.Metadata(request));
            }
        });
        return ignored;
    }

    private static Task Until(Func<bool> holds) => Assert.Eventually(holds, "the watches made no progress");

    private static async Task Run(Func<FakeCluster, Cluster, Task> test)
    {
        using var fake = new FakeCluster();
        ConcurrentQueue<string> warnings = [];
        var options = new ClientOptions
        {
            Keepalive = Hour,
            RequestTimeout = Hour,
            OnWarning = (text, _) => warnings.Enqueue(text),
        };
        var cluster = new Cluster([Address.Parse(fake.Address(1))], options);
        await cluster.Loop.Run(async () =>
        {
            await cluster.Metadata.Refresh("t");
            await test(fake, cluster);
            await cluster.Close(Deadline.Never);
        });
        Assert.Equal([], warnings.ToList());
    }
}
