/// <summary>A consumer group whose messages are processed and acked by several tasks.</summary>
static class PROGRAM
{
    public static async Task RunAsync()
    {
        await using var client = await MqClient.ConnectAsync(Sink.Brokers, Sink.Client);
        await using var consumer =
            client.CreateGroupConsumer("work", ["work"], Sink.Group(new() { AutoMark = false }));
        var parallel = new ParallelOptions { MaxDegreeOfParallelism = 8 };
        await Parallel.ForEachAsync(consumer, parallel, async (record, cancel) =>
        {
            await Sink.WorkAsync(record.Text, cancel);
            consumer.Ack(record);
        });
    }
}
