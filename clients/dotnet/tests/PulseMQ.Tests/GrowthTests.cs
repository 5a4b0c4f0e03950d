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
        return Task.FromResult<Operation>(
            _ => producer.SendAsync("t", "v", "k", CancellationToken.None));
    });

    public static Task ShortLivedProducers() => Check(client => Task.FromResult<Operation>(_ =>
        client.CreateProducer(new() { DeliveryTimeout = Assert.Patience })
            .SendAsync("t", "v", "k", CancellationToken.None)));

    public static Task TimedOutRequests() => Check(async client =>
    {
        var requester = await client.CreateRequesterAsync("replies");
        return _ => Assert.Fails<MqException>(requester.RequestAsync(
            new("t", []), TimeSpan.FromMilliseconds(200), CancellationToken.None));
    });

    public static Task CanceledReads() => Check(client =>
    {
        var consumer = client.CreateConsumer();
        return Task.FromResult<Operation>(cancel => Assert.Fails<OperationCanceledException>(
            consumer.PollAsync(1, TimeSpan.FromHours(1), cancel).AsTask()));
    });

    private static async Task Check(Func<MqClient, Task<Operation>> prepare)
    {
        using var broker = await TestBroker.StartAsync("partitions.default-count=1");
        await broker.CreateTopicsAsync("t", "replies");
        await using var client = new MqClient(broker.Address);
        var operation = await prepare(client);
        await Run(operation, Few);
        var (timers, few) = (Timer.ActiveCount, await Run(operation, Few));
        var many = await Run(operation, 10 * Few);
        Assert.True(many < 30 * few, $"expected about 10 times {few} bytes, got {many}");
        await Assert.Eventually(() => Timer.ActiveCount < timers + 20, "expected no new timers");

        // Queues and tables have their full capacity now, so a second run must retain nothing.
        var limit = GC.GetTotalMemory(true) + (10 * Few * 200);
        await Run(operation, 10 * Few);
        await Assert.Eventually(() => GC.GetTotalMemory(true) < limit, "expected no retained memory");
        GC.KeepAlive(operation);
    }

    /// <summary>Starts all operations, cancels their token, and returns the allocation.</summary>
    private static async Task<long> Run(Operation operation, int count)
    {
        var before = GC.GetTotalAllocatedBytes(precise: true);
        using var cancel = new CancellationTokenSource();
        var all = Task.WhenAll(Enumerable.Range(0, count).Select(_ => operation(cancel.Token)));
        await cancel.CancelAsync();
        await all;
        return GC.GetTotalAllocatedBytes(precise: true) - before;
    }

    private delegate Task Operation(CancellationToken cancel);
}
