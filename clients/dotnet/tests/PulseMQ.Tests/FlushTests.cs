using static PulseMQ.Tests.FakeCluster;

namespace PulseMQ.Tests;

/// <summary>A flush or close reports each send error that nobody has received, once.</summary>
internal static class FlushTests
{
    private static readonly ProducerRecord Message = new("t", []) { Partition = 0 };
    private static readonly Failure Denied = Ok with { Code = Code.NotAllowed };
    private static readonly ClientOptions Quiet = new() { OnWarning = (_, _) => { } };

    public static Task EveryKindOfSendIsReportedOnce() => WithFailingSends(async client =>
    {
        using var unused = new CancellationTokenSource();
        var (producer, other) = (client.CreateProducer(), client.CreateProducer());
        _ = producer.SendAsync(Message);
        _ = producer.SendAsync(Message, unused.Token);
        _ = await producer.SubmitAsync(Message);
        producer.TrySend(Message, out _);
        await other.FlushAsync();
        var error = await Assert.Fails<SendsFailedException>(producer.FlushAsync());
        Assert.True(
            error is { Count: 4, Retriable: false, InnerException: SendException { Code: Code.NotAllowed } },
            $"got {error}");
        await producer.FlushAsync();

        _ = producer.SendAsync(Message);
        Assert.Equal(1, Assert.Throws<SendsFailedException>(producer.Dispose).Count);
    });

    public static Task AReceivedErrorIsNotReported() => WithFailingSends(async client =>
    {
        using var unused = new CancellationTokenSource();
        var producer = client.CreateProducer(new() { BatchRecords = 1 });
        await Assert.Fails<SendException>(producer.SendAsync(Message));
        await Assert.Fails<SendException>(producer.SendAsync(Message, unused.Token));
        await Assert.Fails<SendException>(Task.WhenAll(producer.SendAsync(Message), producer.SendAsync(Message)));
        Assert.Throws<AggregateException>(producer.SendAsync(Message).Wait);

        // These two are still waiting when the flush starts.
        _ = producer.SendAsync(Message).ContinueWith(done => done.Exception, TaskScheduler.Default);
        var awaited = Assert.Fails<SendException>(producer.SendAsync(Message));
        await producer.FlushAsync();
        await awaited;
    });

    public static Task TheClientReportsForAllItsProducers() => WithFailingSends(async client =>
    {
        var producer = client.CreateProducer();
        await Task.WhenAny(client.CreateProducer().SendAsync(Message));
        _ = producer.SendAsync(Message);
        Assert.Equal(2, (await Assert.Fails<SendsFailedException>(client.DisposeAsync().AsTask())).Count);
        await producer.DisposeAsync();
    });

    public static async Task ACanceledSendThatFailsAtTheCloseIsReported()
    {
        using var cluster = new FakeCluster();
        await using var client = new MqClient(cluster.Address(1), Quiet);
        using var cancel = new CancellationTokenSource();
        var sent = client.CreateProducer().SendAsync(Message, cancel.Token);
        await cluster.Next<ProduceRequest>();
        await cancel.CancelAsync();
        await Assert.Fails<OperationCanceledException>(sent);
        var error = await Assert.Fails<SendsFailedException>(client.CloseAsync(TimeSpan.Zero));
        Assert.True(error.InnerException is SendException { MaybeStored: true }, $"got {error}");
    }

    public static Task FailuresBeyondTheBoundAreCounted() => WithFailingSends(async client =>
    {
        const int Count = FailedSends.KeptMax + 10;
        var (first, second) = (client.CreateProducer(), client.CreateProducer());
        await Task.WhenAny(first.SendAsync(Message));
        await second.DisposeAsync();
        for (var i = 0; i < Count; i++)
        {
            second.TrySend(Message, out _);
        }

        Assert.Equal(1, (await Assert.Fails<SendsFailedException>(first.FlushAsync())).Count);
        Assert.Equal(Count, Assert.Throws<SendsFailedException>(client.Dispose).Count);
    });

    public static Task AnInvalidMessageThrowsAtOnce() => WithFailingSends(client =>
    {
        Assert.Throws<ArgumentException>(() => client.CreateProducer().SendAsync(Message with { Priority = 9 }));
        return Task.CompletedTask;
    });

    private static async Task WithFailingSends(Func<MqClient, Task> test)
    {
        using var cluster = new FakeCluster();
        cluster.On<ProduceRequest>(request => request.Fail(Denied));
        await using var client = new MqClient(cluster.Address(1), Quiet);
        await test(client);
    }
}
