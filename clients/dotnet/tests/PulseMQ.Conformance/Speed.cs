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
}
