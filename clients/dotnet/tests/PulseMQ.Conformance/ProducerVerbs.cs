using System.Collections.Concurrent;
using System.Text;

namespace PulseMQ.Conformance;

/// <summary>Sending.</summary>
internal sealed class ProducerVerbs(MqClient client, Request made)
{
    private static readonly ProducerOptions Defaults = new();

    private readonly List<Task<string>> results = [];
    private readonly Producer producer = Producers[made.Target] = client.CreateProducer(WithLinger(made) with
    {
        Compression = Enum.Parse<Compression>(made["compression"] ?? "none", ignoreCase: true),
        BatchRecords = made.Count("batch_records") ?? Defaults.BatchRecords,
        BufferBytes = made.Count("buffer_bytes") ?? Defaults.BufferBytes,
        DeliveryTimeout = made.Time("delivery_timeout") ?? Defaults.DeliveryTimeout,
    });

    /// <summary>The producers by object name.</summary>
    public static ConcurrentDictionary<string, Producer> Producers { get; } = [];

    public static ProducerRecord Record(Request r, string value) =>
        new(r.Topic, Request.Bytes(value))
        {
            Key = Request.Bytes(r["key"]),
            Partition = r.Count("partition"),
            Timestamp = r.Number("timestamp"),
            Headers = [.. r.Pairs("headers").Select(ToHeader)],
            Id = r["id"],
            DeliverAt = DateTimeOffset.UnixEpoch + r.Time("deliver_at"),
            Delay = r.Time("delay") ?? default,
            ExpiresAt = DateTimeOffset.UnixEpoch + r.Time("expires_at"),
            Ttl = r.Time("ttl") ?? default,
            Priority = r.Count("priority") ?? 0,
        };

    public Task Perform(Request r) => r.Verb switch
    {
        "close" when r["timeout"] is null => producer.DisposeAsync().AsTask(),
        "close" => producer.CloseAsync(r.Timeout),
        "flush" => producer.FlushAsync(),
        "submit" => Submit(r),
        "results" => Results(),
        _ => throw new NotSupportedException(r.Verb),
    };

    private static async Task<string> Describe(Task<SendResult> result)
    {
        try
        {
            var s = await result;
            return $"{s.Partition.Number}:{s.Offset}:{s.Durability}:{s.Duplicate}:{s.Scheduled}";
        }
        catch (MqException e)
        {
            return Adapter.Name(e);
        }
    }

    private static Header ToHeader(string[] pair) =>
        new(Encoding.UTF8.GetString(Request.Bytes(pair[0])!), Request.Bytes(pair[1]));

    private async Task Submit(Request r)
    {
        foreach (var value in r.List("values"))
        {
            var record = Record(r, value);
            if (r["unobserved"] == "true")
            {
                _ = await producer.SubmitAsync(record);
                continue;
            }

            results.Add(await Take(record));
            if (r["reuse"] == "true")
            {
                Array.Fill(record.Value!, (byte)'#');
            }
        }
    }

    private async Task<Task<string>> Take(ProducerRecord record)
    {
        try
        {
            if (made["full"] != "refuse")
            {
                return Describe(await producer.SubmitAsync(record));
            }

            var taken = producer.TrySend(record, out var result);
            return taken ? Describe(result!) : Task.FromResult("BUFFER_FULL");
        }
        catch (ArgumentException)
        {
            return Task.FromResult("OTHER");
        }
    }

    private async Task<string> Results()
    {
        var all = await Task.WhenAll(results);
        results.Clear();
        return "results=" + string.Join(',', all);
    }

    private static ProducerOptions WithLinger(Request made) =>
        made.Time("linger") is { } linger ? new() { Linger = linger } : Defaults;
}
