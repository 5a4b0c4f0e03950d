using System.Text;

namespace PulseMQ;

/// <summary>
/// A producer that sends objects to one topic, using the client's serializer. It is thread-safe.
/// </summary>
public sealed class Producer<T> : IProducer<T>
{
    private readonly Producer producer;
    private readonly ISerializer serializer;
    private readonly string topic;

    internal Producer(Producer producer, ISerializer serializer, string topic) =>
        (this.producer, this.serializer, this.topic) = (producer, serializer, topic);

    /// <inheritdoc/>
    public Task<SendResult> SendAsync(
        T value,
        string? key = null,
        Func<ProducerRecord, ProducerRecord>? configure = null,
        CancellationToken cancel = default)
    {
        var record = new ProducerRecord(topic, serializer.Encode(value))
        {
            Key = key is null ? null : Encoding.UTF8.GetBytes(key),
        };
        return producer.SendAsync(configure?.Invoke(record) ?? record, cancel);
    }

    /// <inheritdoc/>
    public Task FlushAsync(CancellationToken cancel = default) => producer.FlushAsync(cancel);

    /// <summary>Works like <see cref="Producer.DisposeAsync"/>.</summary>
    public ValueTask DisposeAsync() => producer.DisposeAsync();

    /// <summary>Works like <see cref="DisposeAsync"/>, but blocks.</summary>
    public void Dispose() => DisposeAsync().AsTask().GetAwaiter().GetResult();
}
