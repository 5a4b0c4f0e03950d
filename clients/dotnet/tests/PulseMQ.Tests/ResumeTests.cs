using System.Collections.Concurrent;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using PulseMQ.Hosting;
using static PulseMQ.Tests.FakeCluster;

namespace PulseMQ.Tests;

/// <summary>Work resumes after a temporary fault, and no wait is silent.</summary>
internal static class ResumeTests
{
    private static readonly Failure Denied = Ok with { Code = Code.NotAllowed };
    private static readonly Partition First = new("t", 0);

    public static async Task AStoppedPartitionIsReportedAndLoggedOnce()
    {
        using var cluster = new FakeCluster();
        ConcurrentQueue<string> log = [];
        await using var client =
            new MqClient(cluster.Address(1), new() { OnWarning = (text, _) => log.Enqueue(text) });
        var consumer = client.CreateConsumer();
        await consumer.AssignAsync(First, Position.At(0));
        (await cluster.Next<FetchRequest>()).Fail(Denied);
        var error = await Assert.Fails<PartitionException>(consumer.FirstAsync().AsTask());
        Assert.True(error is { Stopped: true, Temporary: true }, "expected a temporary stop");

        (await cluster.Next<FetchRequest>()).Fail(Denied);
        (await cluster.Next<FetchRequest>()).Respond(Fetched(new("t", [])));
        Assert.Equal(0, (await consumer.FirstAsync()).Offset);
        await Assert.Eventually(() => log.Count > 1, "expected two warnings");
        Assert.Equal(
            ["resumed reading t/0", "stopped reading t/0; will keep trying"], log.Order().ToList());
    }

    public static async Task AWorkersHandlerLoopSurvivesATemporaryError()
    {
        using var cluster = WithGroup();
        await using var client = new MqClient(cluster.Address(1));
        var worker = client.CreateQueueConsumer("q", ["t"]);
        var handling = worker.HandleAsync((_, _) => Task.CompletedTask);
        await Admit(cluster);
        (await cluster.Next<HeartbeatRequest>()).Fail(Denied);
        (await cluster.Next<HeartbeatRequest>()).Respond(Empty<HeartbeatResponse>());
        await cluster.Next<HeartbeatRequest>();
        await worker.CloseAsync(Assert.Patience);
        await handling;
    }

    public static Task AWorkerWhoseHandlerLoopHasFailedStaysEnded() => ClientTests.With(1, 0, async client =>
    {
        var worker = client.CreateQueueConsumer("q", ["t"], new() { Start = Position.At(1) });
        await Assert.Fails<PartitionException>(worker.HandleAsync((_, _) => Task.CompletedTask));
        var error = await Assert.Fails<MqException>(worker.PollAsync(1, TimeSpan.Zero).AsTask());
        Assert.True(error is { Code: Code.OffsetOutOfRange, Temporary: false }, $"got {error}");
    });

    public static async Task AHostedWorkerRetriesADeniedFirstJoin()
    {
        using var cluster = WithGroup();
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Services.AddPulseMQ(mq => mq.Brokers = cluster.Address(1)).AddWorker<string, Idle>("t");
        using var host = builder.Build();
        await host.StartAsync();
        (await cluster.Next<JoinGroupRequest>()).Fail(Denied);
        await Admit(cluster);
        await host.StopAsync();
    }

    public static async Task AProducerIdIsRequestedAgainUnlessItIsDenied()
    {
        using var cluster = new FakeCluster();
        Queue<Code> errors = new([Code.InvalidRequest, Code.NotAllowed]);
        cluster.On<InitProducerRequest>(request => request.Fail(Ok with { Code = errors.Dequeue() }));
        await using var client = new MqClient(cluster.Address(1), new() { OnWarning = (_, _) => { } });
        var error = await Assert.Fails<SendException>(client.CreateProducer().SendAsync("t", ""));
        Assert.Equal(Code.NotAllowed, error.Code);
    }

    public static Task AnInvalidStartStopsOnlyItsPartition() => ClientTests.With(2, 1, async client =>
    {
        var worker = client.CreateQueueConsumer("q", ["t"], new() { Start = Position.At(1) });
        var error = await Assert.Fails<PartitionException>(worker.FirstAsync().AsTask());
        Assert.Equal(1, error.Partition.Number);
        await client.CreateProducer().SendAsync(new("t", []) { Partition = 0 });
        Assert.Equal(1, (await worker.FirstAsync()).Record.Offset);
    });

    public static async Task AHostedWorkerIsUnhealthyOnlyDuringAFault()
    {
        using var cluster = WithGroup();
        cluster.On<DescribeClusterRequest>(r => r.Respond(Empty<DescribeClusterResponse>()));
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Services.AddPulseMQ(mq => mq.Brokers = cluster.Address(1)).AddWorker<string, Idle>("t");
        builder.Services.AddHealthChecks().AddPulseMQ(timeout: Assert.Patience);
        using var host = builder.Build();
        var health = host.Services.GetRequiredService<HealthCheckService>();
        await host.StartAsync();
        await Admit(cluster);

        (await cluster.Next<HeartbeatRequest>()).Fail(Denied);
        var retry = await cluster.Next<HeartbeatRequest>();
        Assert.Equal(HealthStatus.Unhealthy, (await health.CheckHealthAsync()).Status);
        retry.Respond(Empty<HeartbeatResponse>());
        await cluster.Next<HeartbeatRequest>();
        Assert.Equal(HealthStatus.Healthy, (await health.CheckHealthAsync()).Status);
        await host.StopAsync();
    }

    public static async Task ARequesterWorksAgainAfterItsReaderHasStopped()
    {
        using var cluster = new FakeCluster();
        var end = Empty<ListOffsetsResponse>() with { Items = [Empty<ListOffsetsResult>()] };
        cluster.On<ListOffsetsRequest>(request => request.Respond(end));
        await using var client = new MqClient(cluster.Address(1));
        await using var requester = await client.CreateRequesterAsync("replies");
        var failing = requester.RequestAsync(new("t", []), Assert.Patience);
        (await cluster.Next<ProduceRequest>()).Respond(Stored);
        (await cluster.Next<FetchRequest>()).Fail(Ok with { Code = Code.InvalidRequest });
        Assert.Equal(Code.InvalidRequest, (await Assert.Fails<MqException>(failing)).Code);

        var working = requester.RequestAsync<string>("t", "", Assert.Patience);
        var produce = await cluster.Next<ProduceRequest>();
        produce.Respond(Stored);
        var sent = RecordBatch.First(produce.Frame.As<ProduceRequest>().Batch).Records(First, 0)[0];
        var reply = new ProducerRecord("replies", [.. "yes"u8]) { Headers = sent.Headers };
        (await cluster.Next<FetchRequest>()).Respond(Fetched(reply));
        Assert.Equal("yes", await working);
    }

    public static async Task ATokenProviderThatReturnsNullIsRetried()
    {
        using var cluster = new FakeCluster();
        cluster.On<HelloRequest>(r => r.Respond(Hello(r.Node) with { Mechanisms = ["BEARER"] }));
        cluster.On<AuthRequest>(request => request.Respond(Empty<AuthResponse>()));
        var calls = 0;
        var token = Credentials.Token(_ => Task.FromResult(calls++ == 0 ? null! : "token"));
        await using var client = new MqClient(cluster.Address(1), new() { Credentials = token });
        await client.CreateConsumer().AssignAsync(First, Position.At(0));
        await cluster.Next<FetchRequest>();
    }

    public static Task AMemberReturnsNothingAfterItsSession() => ClientTests.With(1, 2, async client =>
    {
        var group = client.CreateGroupConsumer("g", ["t"]);
        group.Ack(await group.PollAsync(1, Assert.Patience));
        Task<IReadOnlyList<ConsumerRecord>> poll;
        lock (group.Handout.Loop.Gate)
        {
            // The lock keeps heartbeats out, as a suspension does.
            group.Handout.Status.RenewSession(default);
            poll = group.PollAsync(1, TimeSpan.Zero).AsTask();
        }

        Assert.Equal([], await poll);
    });

    public static Task ShortTimeoutsLeaveTheLeaseConnectionsKeepalive() => CheckKeepalives(new(), [1, 3, 1]);

    public static Task AnExplicitKeepaliveIsNotShortened() =>
        CheckKeepalives(new() { Keepalive = TimeSpan.FromSeconds(3) }, [3, 3, 3]);

    private static async Task CheckKeepalives(ClientOptions options, int[] seconds)
    {
        using var fake = WithGroup();
        var cluster = new Cluster([Address.Parse(fake.Address(1))], options);
        var brief = TimeSpan.FromSeconds(9);
        _ = new Producer(cluster, new() { DeliveryTimeout = brief });
        _ = new QueueConsumer(cluster, "q", ["t"], new() { SessionTimeout = brief });
        await Admit(fake);
        Assert.Equal(seconds, [.. Enum.GetValues<Lane>().Select(lane => cluster.Pool.KeepaliveOf(lane).Seconds)]);
        await cluster.Loop.Run(() => cluster.Close(default));
    }

    private static FakeCluster WithGroup()
    {
        var cluster = new FakeCluster();
        cluster.On<LeaveGroupRequest>(request => request.Respond(Empty<LeaveGroupResponse>()));
        return cluster;
    }

    private static async Task Admit(FakeCluster cluster) =>
        (await cluster.Next<JoinGroupRequest>()).Respond(Empty<JoinGroupResponse>());

    private static FetchResponse Fetched(ProducerRecord record) =>
        Empty<FetchResponse>() with { Batches = RecordBatch.Build([new(record)], default, default) };

    private sealed class Idle : IJobHandler<string>
    {
        public Task HandleAsync(string value, QueueMessage job, CancellationToken cancel) =>
            Task.CompletedTask;
    }
}
