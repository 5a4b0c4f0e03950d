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
        var rebuilt = new ConsumerRecord(
            record.Partition, 0, record.Timestamp, record.Key, record.Value, record.Headers)
        {
            LeaderEpoch = record.LeaderEpoch,
        };
        Assert.True(record == rebuilt, "a record's consumer affects its equality");
        var rejected = await Assert.Fails<MqTransactionAbortedException>(Ack(rebuilt));
        Assert.True(rejected.InnerException is ArgumentException, $"got {rejected}");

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
                    tx.Ack(acked);
                    return Task.CompletedTask;
                },
                cancel: cancel);
    }
}
