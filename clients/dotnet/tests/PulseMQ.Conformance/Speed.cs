using System.Diagnostics;

namespace PulseMQ.Conformance;

/// <summary>
/// Produces, consumes and works on messages, and prints the seconds that each phase took.
/// </summary>
internal static class Speed
{
    public static async Task Run(string brokers, string topic, int count, int size)
    {
        await using var client = await MqClient.ConnectAsync(brokers);
        var (producer, consumer) = (client.CreateProducer(), client.CreateConsumer());
        var record = new ProducerRecord(topic, new byte[size]);
        new Random(1).NextBytes(record.Value!);
        var time = await Produce(producer, record, count);
        Console.WriteLine(FormattableString.Invariant($"produce {time.TotalSeconds}"));
        var watch = Stopwatch.StartNew();
        await consumer.AssignAsync(topic, Position.Earliest);
        for (var read = 0; read < count;)
        {
            var polled = (await consumer.PollAsync(1000, TimeSpan.FromSeconds(30))).Count;
            read += polled > 0
                ? polled
                : throw new TimeoutException($"{read} of {count} are stored");
        }

        Console.WriteLine(FormattableString.Invariant($"consume {watch.Elapsed.TotalSeconds}"));
        await using var worker = client.CreateQueueConsumer("workers", [topic]);
        var ack = (await worker.PollAsync(1, TimeSpan.FromSeconds(30)))[0].AckAsync();
        watch.Restart();
        for (var left = count / 4; left > 0;)
        {
            foreach (var job in await worker.PollAsync(1000, TimeSpan.FromSeconds(30)))
            {
                ack = job.AckAsync();
                left--;
            }
        }

        await ack;
        Console.WriteLine(FormattableString.Invariant($"work {watch.Elapsed.TotalSeconds}"));
        await worker.DisposeAsync();
        time = await Handle(client, topic, count);
        Console.WriteLine(FormattableString.Invariant($"handle {time.TotalSeconds}"));
    }

    /// <summary>Returns the time that it takes to send and flush the messages.</summary>
    public static async Task<TimeSpan> Produce(Producer producer, ProducerRecord record, int count)
    {
        var watch = Stopwatch.StartNew();
        for (var i = 0; i < count; i++)
        {
            _ = await producer.SubmitAsync(record);
        }

        await producer.FlushAsync();
        return watch.Elapsed;
    }

    /// <summary>Returns the time from a batch handler's first call to its last message.</summary>
    private static async Task<TimeSpan> Handle(MqClient client, string topic, int count)
    {
        await using var group = client.CreateGroupConsumer("handlers", [topic]);
        var (watch, read) = (new Stopwatch(), 0);
        await group.HandleBatchesAsync(1000, (records, cancel) =>
        {
            if (read == 0)
            {
                watch.Start();
            }

            read += records.Count;
            if (read >= count)
            {
                watch.Stop();
                _ = group.CloseAsync(TimeSpan.FromSeconds(25));
            }

            return Task.CompletedTask;
        });
        return watch.Elapsed;
    }
}
