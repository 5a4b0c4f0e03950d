namespace PulseMQ.Tests;

/// <summary>Transaction behavior that the conformance scenarios cannot show.</summary>
internal static class TransactionTests
{
    public static async Task AnAbortedRecordIsRedeliveredUnlessItIsMarked()
    {
        using var broker = await TestBroker.StartAsync();
        await using var client = new MqClient(broker.Address);
        await client.Admin.CreateTopicAsync(new("t", 1));

        // Sends that are not awaited are still part of the transaction, in order.
        await client.TransactAsync(tx =>
        {
            _ = tx.SendAsync("t", "a");
            _ = tx.SendAsync("t", "b");
            return Task.CompletedTask;
        });

        var consumer = client.CreateGroupConsumer("g", ["t"]);
        var record = await Next();
        await Assert.Fails<OperationCanceledException>(Ack(record with { }, new(canceled: true)));
        var blocked = await Assert.Fails<MqException>(consumer.CommitAsync());
        Assert.Equal(Code.InvalidTransactionState, blocked.Code);
        record = await Next();
        Assert.Equal("a", record.Text);

        await Assert.Fails<OperationCanceledException>(Ack(record, new(canceled: true)));
        consumer.MarkProcessed(record);
        await consumer.CommitMarkedAsync();
        Assert.Equal(1, (await client.Admin.GetGroupOffsetsAsync("g")).Single().Committed);
        Assert.Equal("b", (await Next()).Text);

        async Task<ConsumerRecord> Next() => (await consumer.PollAsync(1, Assert.Patience))[0];

        Task Ack(ConsumerRecord acked, CancellationToken cancel = default) =>
            client.TransactAsync(
                tx =>
                {
                    tx.Ack(consumer, acked);
                    return Task.CompletedTask;
                },
                cancel: cancel);
    }

    public static Task ANackAbortsTheJobsTransaction() => ClientTests.With(1, 1, async client =>
    {
        var job = (await client.CreateQueueConsumer("q", ["t"]).PollAsync(1, Assert.Patience))[0];
        var aborted = await Assert.Fails<MqTransactionAbortedException>(client.TransactAsync(async tx =>
        {
            tx.Ack(job);
            await tx.SendAsync("t", "never");
            await job.NackAsync(Assert.Patience);
        }));
        Assert.Equal(Code.InvalidTransactionState, ((MqException)aborted.InnerException!).Code);
        var queue = (await client.Admin.DescribeQueueAsync("q")).Single();
        Assert.Equal([0, 0, 1], (long[])[queue.Available, queue.Leased, queue.Delayed]);
    });

    public static async Task AnAbortRewindsThePartitionsThatTheFunctionDidNotReach()
    {
        using var broker = await TestBroker.StartAsync();
        await using var client = new MqClient(broker.Address);
        await client.Admin.CreateTopicAsync(new("t", 2));
        var consumer = client.CreateGroupConsumer("g", ["t"]);
        IReadOnlyList<ConsumerRecord> polled = [];
        do
        {
            await client.TransactAsync(async tx =>
            {
                await tx.SendAsync(new ProducerRecord("t", [0]) { Partition = 0 });
                await tx.SendAsync(new ProducerRecord("t", [1]) { Partition = 1 });
            });
            consumer.Ack(polled);
            polled = await consumer.PollAsync(100, Assert.Patience);
        }
        while (polled.DistinctBy(record => record.Partition).Count() < 2);

        await Assert.Fails<IOException>(client.TransactAsync(tx =>
        {
            tx.Ack(consumer, polled[0]);
            throw new IOException("the disk is full");
        }));
        var missing = polled.Select(record => (record.Partition, record.Offset)).ToHashSet();
        while (missing.Count > 0)
        {
            var again = await consumer.PollAsync(100, Assert.Patience);
            Assert.True(again.Count > 0, $"{missing.First()} was not redelivered");
            consumer.Ack(again);
            missing.ExceptWith(again.Select(record => (record.Partition, record.Offset)));
        }
    }
}
