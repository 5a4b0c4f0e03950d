using System.Text;

namespace PulseMQ.Conformance;

/// <summary>
/// Sends a message for each key on the input, and prints the acknowledged and delivered keys.
/// </summary>
internal static class Relay
{
    public static async Task Run(string brokers, string topic, int size)
    {
        await using var client = await MqClient.ConnectAsync(brokers);
        await using var group = client.CreateGroupConsumer($"{topic}-readers", [topic]);
        await using var worker = client.CreateQueueConsumer($"{topic}-workers", [topic]);
        ExitOnFailure(group.HandleAsync((record, cancel) => Report("stream", record.KeyText)));
        ExitOnFailure(worker.HandleAsync((job, cancel) => Report("queue", job.Record.KeyText)));
        var producer = client.CreateProducer();
        var message = new ProducerRecord(topic, new byte[size]);

        // Reading the input blocks, so it must not occupy a thread of the pool.
        await Task.Factory.StartNew(
            SendAll, CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);

        void SendAll()
        {
            while (Console.ReadLine() is { } key)
            {
                ExitOnFailure(Send(key));
            }
        }

        async Task Send(string key)
        {
            await producer.SendAsync(message with { Key = Encoding.ASCII.GetBytes(key) });
            await Report("acked", key);
        }
    }

    private static Task Report(string what, string? key) =>
        Console.Out.WriteLineAsync($"{what} {key}");

    /// <summary>Rethrows a task's exception where nothing catches it.</summary>
    private static async void ExitOnFailure(Task task) => await task;
}
