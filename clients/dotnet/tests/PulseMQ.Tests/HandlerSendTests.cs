using static PulseMQ.Tests.GroupFixture;

namespace PulseMQ.Tests;

/// <summary>A handler call stays open until its sends are stored, and fails if it missed an error.</summary>
internal static class HandlerSendTests
{
    private static readonly ProducerRecord TooLarge = new("t", new byte[2 << 20]);
    private static readonly ProducerOptions Lingering = new() { Linger = TimeSpan.FromSeconds(20) };

    public static Task SeeksInBothDirectionsKeepAnEarlierCall() => With(1, 4, async test =>
    {
        using var silent = new FakeCluster();
        await using var other = Quiet(silent);
        var (group, producer, last) = (test.Join(), other.CreateProducer(), Gate());
        var handling = group.HandleAsync(async (record, cancel) =>
        {
            if (record.Offset == 0)
            {
                _ = producer.SendAsync("out", "first", cancel: cancel);
            }
            else if (record.Offset == 1)
            {
                await group.SeekAsync(record.Partition, Position.At(0), cancel);
                await group.SeekAsync(record.Partition, Position.At(2), cancel);
            }
            else if (record.Offset == 3)
            {
                last.SetResult();
            }
        });
        await last.Task;
        await Task.WhenAny(other.CloseAsync(TimeSpan.Zero));
        await Assert.Fails<SendException>(handling);
        await group.CommitMarkedAsync();
        Assert.Equal(0, await test.Committed());
        Assert.Equal(0, (await group.FirstAsync()).Offset);
    });

    public static Task ACommitWaitsForTheSendsOfCallsThatHaveReturned() => With(1, 2, async test =>
    {
        await test.Client.Admin.CreateTopicAsync(new("out", 1));
        var (group, second) = (test.Join(new() { AutoMark = false }), Gate());
        var producer = test.Client.CreateProducer(Lingering);
        _ = group.HandleAsync((record, cancel) =>
        {
            _ = producer.SendAsync("out", "", cancel: cancel);
            return record.Offset == 1 && second.TrySetResult() ? Gate().Task : Task.CompletedTask;
        });
        await second.Task;
        var commit = group.CommitAsync();
        await producer.FlushAsync();
        await commit;
        Assert.Equal(1, await test.Committed());
    });

    public static Task ACallbackOnAPendingSendDoesNotHandleItsError() => With(1, 2, async test =>
    {
        using var silent = new FakeCluster();
        await using var other = Quiet(silent);
        var (group, producer, second) = (test.Join(), other.CreateProducer(), Gate());
        var handling = group.HandleAsync((record, cancel) =>
        {
            if (record.Offset == 0)
            {
                _ = Assert.Fails<SendException>(producer.SendAsync("out", "", cancel: cancel));
            }
            else
            {
                second.SetResult();
            }

            return Task.CompletedTask;
        });
        await second.Task;
        await other.CloseAsync(TimeSpan.Zero);
        await group.CloseAsync(Assert.Patience);
        await Assert.Fails<SendException>(handling);
        Assert.Equal(0, await test.Committed());
    });

    public static Task AWhenAllThatOnlyWonARaceHandlesNoError() => With(1, 1, async test =>
    {
        var (group, producer, raced) = (test.Join(), test.Client.CreateProducer(), Gate());
        var handling = group.HandleAsync(async (_, cancel) =>
        {
            await Task.WhenAny(Task.WhenAll(producer.SendAsync(TooLarge, cancel), producer.SendAsync(TooLarge, cancel)));
            raced.SetResult();
        });
        await raced.Task;
        await group.CloseAsync(Assert.Patience);
        await Assert.Fails<SendException>(handling);
        Assert.Equal(0, await test.Committed());
    });

    public static Task ACaughtErrorIsHandled() => With(1, 2, async test =>
    {
        var (group, producer, caught) = (test.Join(), test.Client.CreateProducer(), Gate());
        var handling = group.HandleAsync(async (record, cancel) =>
        {
            if (record.Offset == 0)
            {
                await Assert.Fails<SendException>(producer.SendAsync(TooLarge, cancel));
                return;
            }

            await Assert.Fails<SendException>(
                Task.WhenAll(producer.SendAsync(TooLarge, cancel), producer.SendAsync(TooLarge, CancellationToken.None)));
            caught.SetResult();
        });
        await await Task.WhenAny(caught.Task, handling);
        await group.CloseAsync(Assert.Patience);
        await handling;
        Assert.Equal(2, await test.Committed());
    });

    public static Task ACaughtErrorDoesNotCoverLaterSends() => With(1, 1, async test =>
    {
        var (group, producer, raced) = (test.Join(), test.Client.CreateProducer(), Gate());
        var handling = group.HandleAsync(async (_, cancel) =>
        {
            await Assert.Fails<SendException>(producer.SendAsync(TooLarge, cancel));
            await Task.WhenAny(Task.WhenAll(producer.SendAsync(TooLarge, cancel), producer.SendAsync(TooLarge, cancel)));
            raced.SetResult();
        });
        await raced.Task;
        await group.CloseAsync(Assert.Patience);
        await Assert.Fails<SendException>(handling);
        Assert.Equal(0, await test.Committed());
    });

    public static async Task ABlockingWaitFailsItsCallOnlyIfTheSendFails()
    {
        await Check(send => send.Wait());
        await Check(send => _ = send.Result);
        await Check(send => _ = Task.WhenAny(send).Result.Exception);

        static Task Check(Action<Task<SendResult>> wait) => With(1, 2, async test =>
        {
            await test.Client.Admin.CreateTopicAsync(new("out", 1));
            var (group, producer) = (test.Join(), test.Client.CreateProducer());
            var handling = group.HandleAsync((record, cancel) =>
            {
                try
                {
                    wait(producer.SendAsync(record.Offset == 0 ? new("out", []) : TooLarge, cancel));
                }
                catch (AggregateException)
                {
                    // The SDK can't tell this from a WhenAll that nobody awaits.
                }

                return Task.CompletedTask;
            });
            await Assert.Fails<SendException>(handling);
            await group.CloseAsync(Assert.Patience);
            Assert.Equal(1, await test.Committed());
        });
    }

    private static MqClient Quiet(FakeCluster cluster) => new(cluster.Address(1), new() { OnWarning = (_, _) => { } });
}
