using System.Collections.Concurrent;
using static PulseMQ.Tests.FakeCluster;

namespace PulseMQ.Tests;

/// <summary>Admin calls while a node or a partition is unavailable.</summary>
internal static class AdminTests
{
    private static readonly Failure ShuttingDown = Ok with { Code = Code.ShuttingDown };

    public static Task AQueueGroupCanBeSoughtOnlyInItsOwnTopics() => ClientTests.With(1, 1, async client =>
    {
        await client.Admin.CreateQueueAsync(new("jobs", 1), "q");
        await client.Admin.SeekGroupAsync("q", new("jobs", 0), Position.Latest);
        var error = await Assert.Fails<MqException>(client.Admin.SeekGroupAsync("q", new("t", 0), Position.Latest));
        Assert.Equal(Code.InvalidRequest, error.Code);
    });

    public static async Task ChangesAndReadsLeaveANodeThatIsShuttingDown()
    {
        await Check<CreateTopicRequest, CreateTopicResponse>(admin => admin.CreateTopicAsync(new("t")));
        await Check<AlterQueueRequest, AlterQueueResponse>(admin => admin.PauseQueueAsync("q"));
        await Check<DescribeTopicRequest, DescribeTopicResponse>(admin => admin.DescribeTopicAsync("t"));

        static async Task Check<TRequest, TResponse>(Func<Admin, Task> call)
            where TRequest : IMessage<TRequest>
            where TResponse : IMessage<TResponse>
        {
            using var cluster = new FakeCluster();
            ConcurrentQueue<uint> nodes = [];
            cluster.On<TRequest>(request =>
            {
                nodes.Enqueue(request.Node);
                if (nodes.Count == 1)
                {
                    request.Fail(ShuttingDown);
                }
                else
                {
                    request.Respond(Empty<TResponse>());
                }
            });
            await using var client = new MqClient(cluster.Address(1));
            await call(client.Admin);
            Assert.Equal([1, 2], nodes.Order().ToList());
        }
    }

    public static async Task AChangeThatMayHaveTakenEffectIsNotResent()
    {
        using var cluster = new FakeCluster();
        await using var client = new MqClient(cluster.Address(1));
        var timedOut = client.Admin.CreateTopicAsync(new("t"));
        (await cluster.Next<CreateTopicRequest>()).Fail(Ok with { Code = Code.TimedOut });
        Assert.Equal(Code.TimedOut, (await Assert.Fails<MqException>(timedOut)).Code);
        var cut = client.Admin.CreateTopicAsync(new("t"));
        (await cluster.Next<CreateTopicRequest>()).Stream.Close();
        Assert.Equal(ErrorKind.Connection, (await Assert.Fails<MqException>(cut)).Kind);
    }

    public static async Task AnExistingDeadLetterTopicNeedsNoPermissionToCreateIt()
    {
        using var cluster = new FakeCluster();
        cluster.On<DescribeGroupRequest>(r => r.Fail(Ok with { Code = Code.UnknownGroup }));
        cluster.On<DescribeTopicRequest>(r => r.Respond(Empty<DescribeTopicResponse>()));
        cluster.On<CreateTopicRequest>(r => r.Fail(Ok with { Code = Code.NotAllowed }));
        await using var client = new MqClient(cluster.Address(1));
        Loop.Forget(client.Admin.CreateQueueAsync(new("t")));
        var change = (await cluster.Next<AlterTopicRequest>()).Frame.As<AlterTopicRequest>();
        Assert.Equal("t.dead", change.Set.Single().Value);
    }

    public static async Task AnUnknownLagIsMinusOne()
    {
        using var cluster = new FakeCluster(brokers: 1);
        var topic = new MetadataTopic
        {
            Error = Ok,
            Name = "t",
            TopicId = TopicId,
            Partitions = [Empty<MetadataPartition>() with { Leader = 1 }],
        };
        var offset = Empty<FetchOffsetsResult>() with { TopicId = TopicId, Committed = 7, HighWatermark = -1 };
        cluster.On<MetadataRequest>(r => r.Respond(Empty<MetadataResponse>() with { Topics = [topic] }));
        cluster.On<FetchOffsetsRequest>(r => r.Respond(Empty<FetchOffsetsResponse>() with { Items = [offset] }));
        await using var client = new MqClient(cluster.Address(1));
        Assert.Equal(-1, (await client.Admin.GetGroupOffsetsAsync("g")).Single().Lag);
    }
}
