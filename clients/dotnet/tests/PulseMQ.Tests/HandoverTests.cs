using static PulseMQ.Tests.FakeCluster;
using static PulseMQ.Tests.RedirectTests;

namespace PulseMQ.Tests;

/// <summary>
/// Producers and consumers follow a leader that moves, without waiting for an hour's backoff.
/// </summary>
internal static class HandoverTests
{
    private static readonly TimeSpan Hour = TimeSpan.FromHours(1);

    public static async Task AProducerAndAConsumerFollowTheSameHint()
    {
        using var fake = new FakeCluster();
        await using var client = new MqClient(fake.Address(1));
        var sent = client.CreateProducer().SendAsync(new("t", [1]) { Partition = 0 });
        var produce = await Expect<ProduceRequest>(fake, 1);
        var consumer = client.CreateGroupConsumer(
            "g", ["t"], new() { Start = Position.At(1), CommitInterval = Hour });
        await Assign(fake);
        var takeOver = await Expect<FetchOffsetsRequest>(fake, 1);

        produce.Fail(Redirect(2, 2));
        produce = await Expect<ProduceRequest>(fake, 2);
        takeOver.Respond(NoOffset(Redirect(2, 2)));
        (await Expect<FetchOffsetsRequest>(fake, 2)).Respond(NoOffset(Ok));

        (await Expect<FetchRequest>(fake, 2)).Fail(Redirect(1, 3));
        await Expect<FetchRequest>(fake, 1);
        produce.Fail(Redirect(1, 3));
        (await Expect<ProduceRequest>(fake, 1)).Respond(Stored);
        await sent;

        var closed = consumer.CloseAsync(Hour);
        (await Expect<CommitOffsetRequest>(fake, 1)).Respond(Committed(Redirect(2, 4)));
        (await Expect<CommitOffsetRequest>(fake, 2)).Respond(Committed(Ok));

        // The commit's hint says nothing about the coordinator.
        (await Expect<LeaveGroupRequest>(fake, 1)).Respond(Empty<LeaveGroupResponse>());
        await closed;
    }

    public static async Task AClosingWorkerFinishesItsJobAtTheNewLeader()
    {
        using var fake = new FakeCluster();
        await using var client = new MqClient(fake.Address(1));
        var worker = client.CreateQueueConsumer("g", ["t"]);
        await Assign(fake);
        var subscription = await Expect<LeaseRequest>(fake, 1);
        fake.On<LeaseRequest>(request => request.Respond(Empty<LeaseResponse>()));
        subscription.Respond(Empty<LeaseResponse>());
        var push = Empty<LeasedPush>() with { TopicId = TopicId, TimeoutMs = 3_600_000 };
        subscription.Respond(push with
        {
            Leases = [Empty<LeasedRange>() with { NextOffset = 1, Attempt = 1 }],
            Batches = RecordBatch.Build([new(new("t", [1]))], Compression.None, default),
        });
        var job = (await worker.PollAsync(1, Hour))[0];
        subscription.Respond(push with { Error = Redirect(2, 2), Batches = default });
        var settled = new SettleResponse { Ranges = [Empty<SettledResult>()] };
        (await Expect<SettleRequest>(fake, 2)).Respond(settled);

        // Without a subscription, only an extension can notice the next move.
        var closed = worker.CloseAsync(Hour);
        (await Expect<SettleRequest>(fake, 2)).Fail(Redirect(1, 3));
        var extension = await Expect<SettleRequest>(fake, 1);
        var acked = job.AckAsync();
        extension.Respond(settled);
        (await Expect<SettleRequest>(fake, 1)).Fail(new() { Code = Code.ShuttingDown, Text = "" });
        (await Expect<SettleRequest>(fake, 1)).Fail(Redirect(2, 4));
        (await Expect<SettleRequest>(fake, 2)).Respond(settled);
        await acked;
        (await Expect<LeaveGroupRequest>(fake, 1)).Respond(Empty<LeaveGroupResponse>());
        await closed;
    }

    private static async Task<Request> Expect<T>(FakeCluster fake, uint node)
        where T : IMessage<T>
    {
        var request = await fake.Next<T>();
        Assert.Equal(node, request.Node, $"the node that gets {typeof(T).Name}:");
        return request;
    }

    private static async Task Assign(FakeCluster fake)
    {
        AssignedTopic topic =
            new() { TopicId = TopicId, Name = "t", Partitions = [Empty<AssignedPartition>()] };
        var assignment = Empty<GroupAssignment>() with { Topics = [topic] };
        var joined = Empty<JoinGroupResponse>() with { Assignment = assignment };
        (await Expect<JoinGroupRequest>(fake, 1)).Respond(joined);
    }

    private static FetchOffsetsResponse NoOffset(Failure error) =>
        new() { Items = [Empty<FetchOffsetsResult>() with { Error = error, Committed = -1 }] };

    private static CommitOffsetResponse Committed(Failure error) =>
        new() { Items = [new() { Error = error, Committed = 1 }] };
}
