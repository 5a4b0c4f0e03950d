using System.Collections.Concurrent;
using System.Diagnostics.CodeAnalysis;

namespace PulseMQ.Tests;

/// <summary>Typed payloads, shutdown, and what an application's own tests need.</summary>
internal static class ApplicationTests
{
    public static async Task AHandlerCanBeTestedWithoutABroker()
    {
        var job = Job("""{"id":"a","removed":true}"""u8.ToArray());
        Assert.Equal(new Order("a", 0), job.ValueAs<Order>());
        Assert.Throws<ArgumentOutOfRangeException>(() => job.SnoozeAsync(TimeSpan.Zero));
        await job.RejectAsync("no");
        await job.ReleaseAsync();
        await job.AckAsync();
        Assert.Equal(Settlement.Reject, job.Outcome);
    }

    public static void DecodingErrorsDoNotQuoteTheValue()
    {
        byte[]?[] values = [[.. "nsecret"u8], [.. """{"count":"secret"}"""u8], [], null];
        foreach (var value in values)
        {
            var e = Assert.Throws<DeserializationException>(() => Job(value).ValueAs<Order>());
            Assert.True(e.Message.Contains("t/0@0") && !$"{e}".Contains("secret"), $"got {e}");
        }
    }

    public static async Task ObjectsAreSentRequestedAndReleased()
    {
        using var broker = await TestBroker.StartAsync();
        using var concrete = new MqClient(broker.Address);
        await Run(concrete);

        [SuppressMessage("Performance", "CA1859", Justification = "It tests the interfaces.")]
        static async Task Run(IMqClient client)
        {
            await client.Admin.CreateQueueAsync(new("t", 1));
            await client.Admin.CreateTopicAsync(new("replies", 2));
            await client.CreateProducer<Order>("t").SendAsync(new("a", 1));
            await client.Admin.CreateQueueAsync(new("t"));

            // A canceled loop does not use up the attempt.
            for (var i = 0; i < 2; i++)
            {
                using var worker = client.CreateQueueConsumer("t", ["t"]);
                using var stopping = new CancellationTokenSource();
                await foreach (var job in worker.WithCancellation(stopping.Token))
                {
                    Assert.Equal("""{"id":"a","count":1}""", job.Record.Text);
                    Assert.Equal(1, job.Attempt);
                    await stopping.CancelAsync();
                    break;
                }
            }

            var service = client.CreateQueueConsumer("t", ["t"]);
            var serving = service.RespondAsync(
                ["replies"], (job, _) => Task.FromResult(new byte[job.ValueAs<Order>().Count]));
            var requester = await client.CreateRequesterAsync("replies");
            Assert.Equal(3, (await Request(3)).Length);
            var tooLarge = await Assert.Fails<ReplyException>(Request(20 << 20));
            Assert.True(tooLarge.Message.Contains("too large"), $"got {tooLarge}");
            await service.DisposeAsync();
            await serving;

            var pending = Request(1);
            requester.Dispose();
            Assert.Equal(ErrorKind.Closed, (await Assert.Fails<MqException>(pending)).Kind);

            Task<byte[]> Request(int count) =>
                requester.RequestAsync<byte[]>("t", new Order("b", count), Assert.Patience);
        }
    }

    public static async Task FailedSendsAndDroppedHeadersAreReported()
    {
        using var broker = await TestBroker.StartAsync();
        ConcurrentQueue<string> warnings = [];
        var dropped = new TaskCompletionSource();
        await using var client = new MqClient(broker.Address, new() { OnWarning = Warn });
        var producer = client.CreateProducer();
        producer.TrySend(new("missing", []) { Headers = [Header.Of("mq-priority", "1")] }, out _);
        await Assert.Fails<SendsFailedException>(producer.FlushAsync());
        Assert.True(warnings.Any(text => text.Contains("UnknownTopic")), "wanted a failed send");
        await dropped.Task;

        void Warn(string text, Exception? cause)
        {
            warnings.Enqueue($"{text} {cause?.Message}");
            if (text.Contains("mq-priority"))
            {
                dropped.SetResult();
            }
        }
    }

    public static async Task ABlockedPartitionerDelaysOnlyItsTopic()
    {
        using var broker = await TestBroker.StartAsync();
        await using var client = new MqClient(broker.Address, new() { OnWarning = (_, _) => { } });
        await client.Admin.CreateTopicAsync(new("t", 1));
        await client.Admin.CreateTopicAsync(new("other", 1));
        var entered = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var released = new TaskCompletionSource();
        var options = new ProducerOptions { Partitioner = Block };
        var producer = client.CreateProducer(options);
        var first = producer.SendAsync("t", "one", "key");
        await entered.Task;
        var second = producer.SendAsync("t", "two");
        await producer.SendAsync("other", "v");

        var hasty = client.CreateProducer(options with { DeliveryTimeout = new(0, 0, 0, 0, 300) });
        var late = await Assert.Fails<SendException>(hasty.SendAsync("other", "v", "key"));
        Assert.Equal(ErrorKind.Timeout, late.Kind);

        released.SetResult();
        Assert.Equal<long[]>([0, 1], [(await first).Offset, (await second).Offset]);

        int Block(byte[] key, int partitions)
        {
            entered.TrySetResult();
            return released.Task.Wait(Assert.Patience) ? 0 : -1;
        }
    }

    private static QueueMessage Job(byte[]? value) => new(new(new("t", 0), 0, 0, null, value, []));

    private sealed record Order(string Id, int Count);
}
