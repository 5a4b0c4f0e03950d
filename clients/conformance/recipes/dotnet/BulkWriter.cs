/// <summary>A consumer group that writes each poll and then commits it, until SIGTERM.</summary>
static class PROGRAM
{
    public static async Task RunAsync()
    {
        await using var client = await MqClient.ConnectAsync(Sink.Brokers, Sink.Client);
        await using var consumer = client.CreateGroupConsumer("work", ["work"], Sink.Group());
        var stopping = Sink.Stopping();
        while (!stopping.IsCancellationRequested)
        {
            try
            {
                var records = await consumer.PollAsync(100, TimeSpan.FromSeconds(1));
                if (records.Count > 0)
                {
                    var values = string.Join(' ', records.Select(record => record.Text));
                    await Sink.WorkAsync(values);
                    await consumer.CommitAsync();
                    await Sink.CommittedAsync(values);
                }
            }
            catch (MqException e) when (e.Temporary || e.Code == Code.StaleEpoch)
            {
                await Console.Error.WriteLineAsync($"continuing after {e.Message}");
            }
        }
    }
}
