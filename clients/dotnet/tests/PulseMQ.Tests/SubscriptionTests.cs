using static PulseMQ.Tests.FakeCluster;

namespace PulseMQ.Tests;

/// <summary>The default consumer fetches a backlog, and then waits in a subscription.</summary>
internal static class SubscriptionTests
{
    private static readonly Partition First = new("t", 0);

    public static async Task AHotPartitionReturnsToFetchingAndStarvesNoOther()
    {
        await using var rig = await Rig.Start(new() { FetchBytes = 100 });
        rig.Push(0, offset: 0);
        rig.Push(0, offset: 1); // The partition has more than FetchBytes buffered.
        rig.Push(0, offset: 2); // It is in transit during the removal.
        rig.Push(1, offset: 0);
        Assert.Equal(0u, (await rig.NextChange()).Remove.Single().Partition);
        Assert.Equal(["t/0@0", "t/0@1", "t/0@2", "t/1@0"], await rig.Read(4));

        await rig.ExpectRejoin(offset: 3);
        rig.Push(0, offset: 3);
        Assert.Equal(["t/0@3"], await rig.Read(1));
    }

    public static async Task AnOverdrawnBufferDropsPushes()
    {
        await using var rig = await Rig.Start(new() { BufferBytes = 500 });
        rig.Push(0, offset: 0); // An empty buffer accepts a push of any size.
        rig.Push(0, offset: 1);
        await rig.Synchronize();
        Assert.Equal(1, (await rig.Consumer.PollAsync(9, Assert.Patience)).Count);
        await rig.ExpectRejoin(offset: 1);
    }

    public static async Task APauseKeepsMessagesUntilAnotherPartitionNeedsTheSpace()
    {
        await using var rig = await Rig.Start(new() { BufferBytes = 3000 });
        rig.Consumer.Pause(First);
        for (byte offset = 0; offset < 3; offset++)
        {
            rig.Push(0, offset);
        }

        await rig.Synchronize();
        Assert.Equal([], await rig.Consumer.PollAsync(9, TimeSpan.Zero));
        rig.Consumer.Resume(First);
        Assert.Equal(2, (await rig.Consumer.PollAsync(9, TimeSpan.Zero)).Count);
        await rig.ExpectRejoin(offset: 2);
    }

    public static async Task SeeksPausesAndErrorsRestartWithAFetch()
    {
        await using var rig = await Rig.Start(new());
        await rig.Consumer.SeekAsync(First, Position.At(7));
        await rig.ExpectRejoin(offset: 7);

        rig.Consumer.Pause(First);
        rig.Push(0, offset: 7);
        rig.Push(1, offset: 0);
        Assert.Equal(["t/1@0"], await rig.Read(1));
        rig.Consumer.Resume(First);
        Assert.Equal(["t/0@7"], await rig.Read(1));
        await rig.NextChange();
        await rig.ExpectRejoin(offset: 8);

        rig.Push(0, offset: 8, Ok with { Code = Code.NotLeader });
        await rig.ExpectRejoin(offset: 8);
    }

    public static async Task ARejectedOrDisconnectedSubscriptionIsRetried()
    {
        await using var rig = new Rig(new());
        await rig.Consumer.AssignAsync(First, Position.At(0));
        await rig.AnswerFetch();
        (await rig.Cluster.Next<SubscribeRequest>())
            .Fail(Ok with { Code = Code.TooManySubscriptions });
        await rig.AnswerFetch();
        (await rig.Cluster.Next<SubscribeRequest>()).Stream.Close();
        await rig.ExpectRejoin(offset: 0);
        rig.Push(0, offset: 0);
        Assert.Equal(["t/0@0"], await rig.Read(1));
    }

    /// <summary>A consumer of a fake broker whose fetch responses are empty.</summary>
    private sealed class Rig : IAsyncDisposable
    {
        private readonly Dictionary<uint, uint> cookies = [];
        private readonly MqClient client;
        private Request? created;

        public Rig(ConsumerOptions options)
        {
            client = new(Cluster.Address(1));
            Consumer = client.CreateConsumer(options);
        }

        public FakeCluster Cluster { get; } = new();
        public Consumer Consumer { get; }

        /// <summary>Returns a consumer that has subscribed to partitions 0 and 1.</summary>
        public static async Task<Rig> Start(ConsumerOptions options)
        {
            var rig = new Rig(options);
            for (var partition = 0; partition < 2; partition++)
            {
                await rig.Consumer.AssignAsync(new Partition("t", partition), Position.At(0));
                await rig.ExpectRejoin(offset: 0);
            }

            return rig;
        }

        public async Task<FetchRequest> AnswerFetch()
        {
            var request = await Cluster.Next<FetchRequest>();
            request.Respond(Empty<FetchResponse>() with { Batches = default });
            return request.Frame.As<FetchRequest>();
        }

        public async Task<SubscribeRequest> NextChange()
        {
            var request = await Cluster.Next<SubscribeRequest>();
            var change = request.Frame.As<SubscribeRequest>();
            created = change.Subscription == 0 ? request : created;
            request.Respond(Empty<SubscribeResponse>());
            return change;
        }

        /// <summary>Waits until the client has handled all earlier pushes.</summary>
        public async Task Synchronize()
        {
            var answered =
                new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            Cluster.OnPingResponse(answered.SetResult);
            created!.Ping();
            await answered.Task;
        }

        /// <summary>Expects a fetch without a wait, and then a subscription at its offset.</summary>
        public async Task ExpectRejoin(long offset)
        {
            var fetch = await AnswerFetch();
            SubscribePartition? added = null;
            while (added is null)
            {
                added = (await NextChange()).Add.SingleOrDefault();
            }

            Assert.Equal<long[]>([0, offset, offset], [fetch.MaxWaitMs, fetch.Offset, added.Offset]);
            cookies[added.Partition] = added.Cookie;
        }

        public void Push(uint partition, byte offset, Failure? error = null)
        {
            var batch = RecordBatch.Build([new(new("t", new byte[1000]))], default, default).ToArray();
            batch[7] = offset;
            created!.Respond(Empty<DeliverPush>() with
            {
                TopicId = TopicId,
                Partition = partition,
                Cookie = cookies[partition],
                Batches = batch,
                Error = error,
            });
        }

        public ValueTask<List<string>> Read(int count) =>
            Consumer.Take(count).Select(record => $"{record}").Order().ToListAsync();

        public async ValueTask DisposeAsync()
        {
            await client.DisposeAsync();
            Cluster.Dispose();
        }
    }
}
