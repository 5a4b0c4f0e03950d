namespace PulseMQ.Tests;

/// <summary>
/// Ten times the operations cost about ten times the work, and leave nothing behind. Work is
/// counted in allocated bytes, because every wait, timer and task allocates.
/// </summary>
internal static class GrowthTests
{
    private const int Few = 300;

    public static Task WaitingSends() => Check(client =>
    {
        var producer =
            client.CreateProducer(new() { BufferRecords = 10, DeliveryTimeout = Assert.Patience });
        return _ => producer.SendAsync("t", "v", "k", CancellationToken.None);
    });

    public static Task ShortLivedProducers() => Check(client => _ =>
        client.CreateProducer(new() { DeliveryTimeout = Assert.Patience })
            .SendAsync("t", "v", "k", CancellationToken.None));

    public static Task TimedOutRequests()
    {
        // A send can outlive its request, so each run ends with a flush.
        Producer? producer = null;
        return Check(Prepare, () => producer!.FlushAsync());

        Operation Prepare(MqClient client)
        {
            producer = client.CreateProducer(new() { DeliveryTimeout = Assert.Patience });
            var requester = new Requester(
                producer, client.CreateConsumer(), new JsonMessageSerializer(), new("replies", 0));
            return _ => Assert.Fails<MqException>(requester.RequestAsync(
                new("t", []), TimeSpan.FromMilliseconds(200), CancellationToken.None));
        }
    }

    public static Task CanceledReads() => Check(client =>
    {
        var consumer = client.CreateConsumer();
        return cancel => Assert.Fails<OperationCanceledException>(
            consumer.PollAsync(1, TimeSpan.FromHours(1), cancel).AsTask());
    });

    private static async Task Check(Func<MqClient, Operation> prepare, Func<Task>? drain = null)
    {
        using var broker = await TestBroker.StartAsync("partitions.default-count=1");
        await broker.CreateTopicsAsync("t");
        await using var client = new MqClient(broker.Address);
        var operation = prepare(client);
        await Run(operation, Few, drain);
        var (timers, few) = (Timer.ActiveCount, await Run(operation, Few, drain));
        var many = await Run(operation, 10 * Few, drain);
        Assert.True(many < 30 * few, $"expected about 10 times {few} bytes, got {many}");
        await Assert.Eventually(() => Timer.ActiveCount < timers + 20, "expected no new timers");

        // Queues and tables have their full capacity now, so a second run must retain nothing.
        var limit = GC.GetTotalMemory(true) + (10 * Few * 200);
        await Run(operation, 10 * Few, drain);
        await Assert.Eventually(() => GC.GetTotalMemory(true) < limit, "expected no retained memory");
        GC.KeepAlive(operation);
    }

    /// <summary>Starts all operations, cancels their token, and returns the allocation.</summary>
    private static async Task<long> Run(Operation operation, int count, Func<Task>? drain)
    {
        var before = GC.GetTotalAllocatedBytes(precise: true);
        using var cancel = new CancellationTokenSource();
        var all = Task.WhenAll(Enumerable.Range(0, count).Select(_ => operation(cancel.Token)));
        await cancel.CancelAsync();
        await all;
        await (drain?.Invoke() ?? Task.CompletedTask);
        return GC.GetTotalAllocatedBytes(precise: true) - before;
    }

    private delegate Task Operation(CancellationToken cancel);
}
