using System.Diagnostics;
using System.Text;

namespace PulseMQ.Conformance;

/// <summary>
/// The speed program's other modes, which each print one time in seconds. The modes keyed and
/// latency are meant for a topic with many partitions.
/// </summary>
internal static class WideSpeed
{
    private const double MessagesPerSecond = 200;
    private static readonly TimeSpan ReadTimeout = TimeSpan.FromSeconds(30);

    public static async Task Run(string brokers, string topic, int count, int size, string mode)
    {
        await using var client = await MqClient.ConnectAsync(brokers);
        var record = new ProducerRecord(topic, new byte[Math.Max(size, sizeof(long))]);
        new Random(1).NextBytes(record.Value!);
        var time = mode switch
        {
            "keyed" => await Keyed(client.CreateProducer(), record, count),
            "latency" => await Latency(client, record, count),
            "warm" => await Warm(client.CreateProducer(), record, count),
            _ => throw new ArgumentException(
                $"The mode is {mode}; it must be keyed, latency, warm or relay."),
        };
        Console.WriteLine(FormattableString.Invariant($"{mode} {time.TotalSeconds:F6}"));
    }

    /// <summary>Sends the messages twice, and returns the time of the second round.</summary>
    private static async Task<TimeSpan> Warm(Producer producer, ProducerRecord record, int count)
    {
        await Speed.Produce(producer, record, count);
        return await Speed.Produce(producer, record, count);
    }

    private static async Task<TimeSpan> Keyed(Producer producer, ProducerRecord record, int count)
    {
        await Send(0, count / 4);
        var watch = Stopwatch.StartNew();
        await Send(count / 4, count);
        return watch.Elapsed;

        async Task Send(int first, int messages)
        {
            Queue<Task> results = [];
            for (var i = first; i < first + messages; i++)
            {
                results.Enqueue(await producer.SubmitAsync(WithKey(record, i)));
                while (results.TryPeek(out var oldest) && oldest.IsCompleted)
                {
                    await results.Dequeue();
                }
            }

            await producer.FlushAsync();
            await Task.WhenAll(results);
        }
    }

    /// <summary>Returns the median time to the consumer, for the second half of the run.</summary>
    private static async Task<TimeSpan> Latency(MqClient client, ProducerRecord record, int count)
    {
        var (producer, consumer) = (client.CreateProducer(), client.CreateConsumer());
        await consumer.AssignAsync(record.Topic, Position.Earliest);
        await producer.SendAsync(record);
        await Next();
        var sending = Task.Run(Send);
        List<TimeSpan> times = [];
        while (times.Count < count)
        {
            times.Add(Stopwatch.GetElapsedTime(BitConverter.ToInt64((await Next()).Value)));
        }

        await sending;
        return times.Skip(count / 2).Order().ElementAt(count / 4);

        async Task<ConsumerRecord> Next() => await consumer.PollAsync(1, ReadTimeout) is [var next]
            ? next
            : throw new TimeoutException($"no message arrived within {ReadTimeout}");

        async Task Send()
        {
            var watch = Stopwatch.StartNew();
            List<Task> results = [];
            for (var i = 0; i < count; i++)
            {
                var wait = (i / MessagesPerSecond) - watch.Elapsed.TotalSeconds;
                await Task.Delay(TimeSpan.FromSeconds(Math.Max(0, wait)));
                BitConverter.GetBytes(Stopwatch.GetTimestamp()).CopyTo(record.Value!, 0);
                results.Add(producer.SendAsync(WithKey(record, i)));
            }

            await Task.WhenAll(results);
        }
    }

    private static ProducerRecord WithKey(ProducerRecord record, int number) =>
        record with { Key = Encoding.ASCII.GetBytes($"{number}") };
}
