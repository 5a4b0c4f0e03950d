using static PulseMQ.Tests.GroupFixture;

namespace PulseMQ.Tests;

/// <summary>Only an ack or a handler's success finishes a message.</summary>
internal static class AckTests
{
    public static Task OperatorsThatReadAheadFailAndLoseNothing() => With(1, 4, async test =>
    {
        await Check(test.Client.CreateQueueConsumer("q", ["t"]));
        await Check(test.Join());
        Assert.Equal(0, await test.Committed());
        var queue = (await test.Client.Admin.DescribeQueueAsync("q")).Single();
        Assert.Equal(4, queue.Available + queue.Leased + queue.Delayed);

        static async Task Check<T>(IAsyncEnumerable<T> items)
        {
            await AssertUnfinished(items.Where(_ => true).Chunk(2).FirstAsync().AsTask());
            await AssertUnfinished(Parallel.ForEachAsync(
                items,
                new ParallelOptions { MaxDegreeOfParallelism = 2 },
                async (_, cancel) => await Task.WhenAny(Task.Delay(Timeout.Infinite, cancel))));
            await ((IAsyncDisposable)items).DisposeAsync();
        }
    });

    public static Task TheErrorNamesTheMessageAndTheFix() => With(1, 1, async test =>
    {
        var group = test.Join();
        await group.PollAsync(1, Assert.Patience);
        Assert.Equal(
            "t/0 offset 0 was not acked before the next read, and will be redelivered. Add consumer.Ack(record) "
                + "after you process or skip it, or use consumer.HandleAsync. To ack later, as with tasks or "
                + "channels, set AutoMark = false",
            (await AssertUnfinished(group.PollAsync(1, Assert.Patience).AsTask())).Message);
        Assert.Equal(0, (await group.PollAsync(1, Assert.Patience))[0].Offset);
        await AssertUnfinished(group.HandleAsync((_, _) => Task.CompletedTask));
    });

    public static Task ALoopThatNeverReadsKeepsThePollOpen() => With(1, 2, async test =>
    {
        var group = test.Join();
        await group.PollAsync(1, Assert.Patience);
        await Assert.Fails<OperationCanceledException>(group.FirstAsync(new CancellationToken(true)).AsTask());
        await AssertUnfinished(group.PollAsync(1, Assert.Patience).AsTask());
    });

    public static Task AHandlerMustAckItsMessageBeforeACommit() => With(1, 2, async test =>
    {
        var group = test.Join(new() { CommitInterval = TimeSpan.FromHours(1) });
        await AssertUnfinished(group.HandleAsync((record, cancel) =>
        {
            if (record.Offset == 0)
            {
                group.Ack(record);
            }

            return group.CommitAsync(cancel);
        }));
        Assert.Equal(1, await test.Committed());
        Assert.Equal(1, (await group.FirstAsync()).Offset);
    });

    public static Task MarkProcessedCoversOneMessage() => With(1, 3, async test =>
    {
        var group = test.Join(new() { AutoMark = false });
        List<ConsumerRecord> records = [];
        while (records.Count < 3)
        {
            records.AddRange(await group.PollAsync(3, Assert.Patience));
        }

        group.MarkProcessed(records[2]);
        await group.CommitMarkedAsync();
        Assert.Equal(0, await test.Committed());
        group.Ack(records.Where(record => record.Offset < 2));
        await group.CommitMarkedAsync();
        Assert.Equal(3, await test.Committed());
    });

    public static Task ABreakInManualModeKeepsEarlierMessagesOpen() => With(1, 3, async test =>
    {
        var group = test.Join(new() { AutoMark = false });
        group.Ack(await group.Take(2).ToListAsync());
        await group.CommitMarkedAsync();
        Assert.Equal(1, await test.Committed());
        Assert.Equal(1, (await group.FirstAsync()).Offset);
    });

    public static Task ACommitAfterABreakStoresTheAcksAndFailsOnce() => With(1, 3, async test =>
    {
        var group = test.Join(new() { CommitInterval = TimeSpan.FromHours(1) });
        await BreakAt(1, ack: false);
        await AssertUnfinished(group.CommitAsync());
        Assert.Equal(1, await test.Committed());
        await group.CommitAsync();
        await BreakAt(1, ack: true);
        await group.CommitAsync();
        Assert.Equal(2, await test.Committed());

        async Task BreakAt(long offset, bool ack)
        {
            await foreach (var record in group)
            {
                group.Ack(record.Offset < offset || ack ? [record] : []);
                if (record.Offset == offset)
                {
                    break;
                }
            }
        }
    });

    public static Task AnAckOfATruncatedMessageDoesNotFinishItsReplacement() => With(1, 1, async test =>
    {
        var group = test.Join();
        var record = (await group.PollAsync(1, Assert.Patience))[0];
        var truncated = record with { LeaderEpoch = record.LeaderEpoch - 1 };
        group.Ack(truncated);
        await group.CommitMarkedAsync();
        Assert.Equal(0, await test.Committed());
        await Assert.Fails<MqException>(test.Client.TransactAsync(tx => Task.Run(() => tx.Ack(group, truncated))));
        Assert.Equal(0, await test.Committed());
    });

    public static Task RepeatedUnfinishedReadsBackOff() => With(1, 1, async test =>
    {
        var group = test.Join();
        await AssertUnfinished(group.CountAsync().AsTask());
        var start = Deadline.Now;
        for (var i = 0; i < 7; i++)
        {
            await AssertUnfinished(group.CountAsync().AsTask());
        }

        // The six pauses are at least 10, 20, 40, 80, 160 and 320 ms.
        Assert.True(Deadline.Now - start >= TimeSpan.FromMilliseconds(630), "expected the reads to back off");
    });

    public static Task InManualModeAHandlersAckIsCommitted() => With(1, 1, async test =>
    {
        var (group, acked) = (test.Join(new() { AutoMark = false }), Gate());
        _ = group.HandleAsync((record, _) =>
        {
            group.Ack(record);
            return Task.FromResult(acked.TrySetResult());
        });
        await acked.Task;
        await group.CloseAsync(Assert.Patience);
        Assert.Equal(1, await test.Committed());
    });

    public static Task AFailedSendRedeliversItsMessageButNoEarlierOne() => With(1, 3, async test =>
    {
        var (group, producer) = (test.Join(), test.Client.CreateProducer());
        await test.Client.Admin.CreateTopicAsync(new("out", 1));
        await Assert.Fails<SendException>(group.HandleAsync((record, cancel) =>
        {
            _ = producer.SendAsync(new("out", new byte[record.Offset == 1 ? 20 << 20 : 1]), cancel);
            return Task.CompletedTask;
        }));
        await producer.FlushAsync();
        await group.CommitAsync();
        Assert.Equal(1, await test.Committed());
        Assert.Equal(1, (await group.FirstAsync()).Offset);
    });

    public static Task InManualModeAHandlersSuccessCommitsNothing() => With(1, 3, async test =>
    {
        var group = test.Join(new() { AutoMark = false, CommitInterval = TimeSpan.FromMilliseconds(10) });
        await Collect(group, 3);
        await group.CloseAsync(Assert.Patience);
        Assert.Equal(0, await test.Committed());
        await group.CommitAsync();
        Assert.Equal(3, await test.Committed());
    });

    public static Task InManualModeAcksCommitCollectedMessages() => With(1, 5, async test =>
    {
        var group = test.Join(new() { AutoMark = false });
        var records = await Collect(group, 5);
        group.Ack([records[0], records[2]]);
        await group.CommitMarkedAsync();
        Assert.Equal(1, await test.Committed());
        group.MarkProcessed(records[3]);
        await group.CloseAsync(Assert.Patience);
        Assert.Equal(4, await test.Committed());
    });

    public static Task ASeekKeepsAnEarlierCallWhoseSendFails() => With(1, 2, async test =>
    {
        using var silent = new FakeCluster();
        var other = new MqClient(silent.Address(1), new() { OnWarning = (_, _) => { } });
        var (group, producer) = (test.Join(), other.CreateProducer());
        var handling = await RetryAfterASend(group, producer);
        await Task.WhenAny(other.CloseAsync(TimeSpan.Zero));
        await group.CloseAsync(Assert.Patience);
        await Task.WhenAny(handling);
        Assert.Equal(0, await test.Committed());
    });

    public static Task ASeekKeepsAnEarlierCallWhoseSendSucceeds() => With(1, 2, async test =>
    {
        await test.Client.Admin.CreateTopicAsync(new("out", 1));
        var (group, producer) = (test.Join(), test.Client.CreateProducer(new() { Linger = TimeSpan.FromSeconds(20) }));
        var handling = await RetryAfterASend(group, producer);
        await producer.FlushAsync();
        await group.CloseAsync(Assert.Patience);
        await handling;
        Assert.Equal(2, await test.Committed());
    });

    public static Task ACanceledSendFailsItsHandler() => With(1, 1, async test =>
    {
        var (group, producer) = (test.Join(), test.Client.CreateProducer());
        var error = await Assert.Fails<MqException>(group.HandleAsync((record, cancel) =>
        {
            _ = producer.SendAsync("t", "never", cancel: new(canceled: true));
            return Task.CompletedTask;
        }));
        Assert.True(error is { Kind: ErrorKind.SendsFailed, Temporary: false }, $"got {error}");
        await group.CloseAsync(Assert.Patience);
        Assert.Equal(0, await test.Committed());
    });

    public static Task ASendAfterTheHandlerBelongsToNobody() => With(1, 1, async test =>
    {
        var (group, producer) = (test.Join(), test.Client.CreateProducer());
        var (started, returned, sent) = (Gate(), Gate(), Gate());
        var handling = group.HandleAsync((record, cancel) =>
        {
            _ = SendLater();
            return Task.CompletedTask;
        });
        await started.Task;
        await group.CloseAsync(Assert.Patience);
        await handling;
        Assert.Equal(1, await test.Committed());
        returned.SetResult();
        await sent.Task;
        await Assert.Fails<SendsFailedException>(producer.FlushAsync());

        async Task SendLater()
        {
            started.SetResult();
            await returned.Task;
            _ = producer.SendAsync(new("t", new byte[20 << 20]));
            sent.SetResult();
        }
    });

    public static Task ATransactionWaitsForTheSendsOfEarlierCalls() => With(1, 2, async test =>
    {
        await test.Client.Admin.CreateTopicAsync(new("out", 1));
        var (group, acked) = (test.Join(), Gate());
        var producer = test.Client.CreateProducer(new() { Linger = TimeSpan.FromSeconds(20) });
        var handling = group.HandleAsync((record, cancel) =>
        {
            if (record.Offset == 0)
            {
                _ = producer.SendAsync("out", "first", cancel: cancel);
                return Task.CompletedTask;
            }

            return test.Client.TransactAsync(
                tx =>
                {
                    tx.Ack(group, record);
                    acked.SetResult();
                    return Task.CompletedTask;
                },
                cancel: cancel);
        });
        await acked.Task;
        await producer.FlushAsync();
        await group.CloseAsync(Assert.Patience);
        await handling;
        Assert.Equal(2, await test.Committed());
    });

    public static Task AFullBufferDelaysTheNextHandler() => With(1, 9, async test =>
    {
        using var silent = new FakeCluster();
        var other = new MqClient(silent.Address(1), new() { OnWarning = (_, _) => { } });
        var (group, producer, calls) = (test.Join(), other.CreateProducer(new() { BufferBytes = 100 }), 0);
        var handling = group.HandleAsync((record, cancel) =>
        {
            calls++;
            _ = producer.SendAsync(new("out", new byte[100]), CancellationToken.None);
            return Task.CompletedTask;
        });
        await Assert.Eventually(() => calls >= 2, "expected a call whose send doesn't fit");
        await group.CloseAsync(TimeSpan.FromSeconds(1));
        await handling;
        Assert.Equal(2, calls);
        Assert.Equal(0, await test.Committed());
        await Assert.Fails<SendsFailedException>(other.CloseAsync(TimeSpan.Zero));
    });

    internal static async Task<MqException> AssertUnfinished(Task read)
    {
        var error = await Assert.Fails<MqException>(read);
        Assert.True(error is { Kind: ErrorKind.Unfinished, Retriable: false, Temporary: false }, $"got {error}");
        return error;
    }

    /// <summary>Starts a handler that only collects, and waits until it has a number of records.</summary>
    private static async Task<List<ConsumerRecord>> Collect(GroupConsumer group, int count)
    {
        List<ConsumerRecord> records = [];
        var complete = Gate();
        var handling = group.HandleAsync((record, _) =>
        {
            records.Add(record);
            if (records.Count == count)
            {
                complete.SetResult();
            }

            return Task.CompletedTask;
        });
        await await Task.WhenAny(complete.Task, handling);
        return records;
    }

    /// <summary>
    /// Starts a handler that sends for offset 0, and seeks to retry offset 1. Returns the handler's
    /// loop once the retry has started.
    /// </summary>
    private static async Task<Task> RetryAfterASend(GroupConsumer group, Producer producer)
    {
        var (calls, retried) = (0, Gate());
        var handling = group.HandleAsync(async (record, cancel) =>
        {
            switch (calls++)
            {
                case 0:
                    _ = producer.SendAsync("out", "first", cancel: cancel);
                    break;
                case 1:
                    await group.SeekAsync(record.Partition, Position.At(record.Offset), cancel);
                    break;
                default:
                    retried.SetResult();
                    break;
            }
        });
        await await Task.WhenAny(retried.Task, handling);
        return handling;
    }
}
