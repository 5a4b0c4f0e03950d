/// <summary>A consumer group that collects messages until a poll is empty, and writes them at once.</summary>
static class PROGRAM
{
    public static async Task RunAsync()
    {
        await using var client = await MqClient.ConnectAsync(Sink.Brokers, Sink.Client);
        await using var consumer =
            client.CreateGroupConsumer("work", ["work"], Sink.Group(new() { AutoMark = false }));
        List<ConsumerRecord> rows = [];
        while (true)
        {
            var records = await consumer.PollAsync(100, TimeSpan.FromMilliseconds(200));
            rows.AddRange(records);
            if (records.Count == 0 && rows.Count > 0)
            {
                await Sink.WorkAsync(string.Join(' ', rows.Select(row => row.Text)));
                consumer.Ack(rows);
                rows.Clear();
            }
        }
    }
}
