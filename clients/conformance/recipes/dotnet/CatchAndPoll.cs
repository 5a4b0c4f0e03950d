/// <summary>A consumer group that logs an error and polls again.</summary>
static class PROGRAM
{
    public static async Task RunAsync()
    {
        await using var client = await MqClient.ConnectAsync(Sink.Brokers, Sink.Client);
        await using var consumer = client.CreateGroupConsumer("work", ["work"], Sink.Group());
        while (true)
        {
            try
            {
                var records = await consumer.PollAsync(100, Timeout.InfiniteTimeSpan);
                await Sink.WorkAsync(string.Join(' ', records.Select(record => record.Text)));
                consumer.Ack(records);
            }
            catch (Exception e)
            {
                await Console.Error.WriteLineAsync($"continuing after {e.Message}");
            }
        }
    }
}
