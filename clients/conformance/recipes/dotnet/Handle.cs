/// <summary>A consumer group with a handler, which SIGTERM closes.</summary>
static class PROGRAM
{
    public static async Task RunAsync()
    {
        await using var client = await MqClient.ConnectAsync(Sink.Brokers, Sink.Client);
        await using var consumer = client.CreateGroupConsumer("work", ["work"], Sink.Group());
        using var stop = Sink.Stopping().Register(() => consumer.CloseAsync(TimeSpan.FromSeconds(25)));
        await consumer.HandleAsync((record, cancel) => Sink.WorkAsync(record.Text, cancel));
    }
}
