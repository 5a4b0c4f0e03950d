using System.Diagnostics.CodeAnalysis;
using System.Text;

namespace PulseMQ;

/// <summary>
/// A producer that sends messages to topics. It is thread-safe. Within a partition, messages are
/// stored in send order and without duplicates, even when the producer retries. A failed send
/// throws <see cref="SendException"/>. You can reuse the key and value arrays as soon as a call
/// returns.
/// </summary>
public sealed class Producer : IAsyncDisposable
{
    private readonly Cluster cluster;
    private readonly SendBuffer buffer;

    internal Producer(Cluster cluster, ProducerOptions options)
    {
        options.Validate();
        this.cluster = cluster;
        buffer = new(cluster, options);
        cluster.Register(buffer, buffer.Close, options.DeliveryTimeout);
        cluster.Loop.Start(buffer.Expire);
    }

    /// <summary>Sends a UTF-8 string and waits until it is stored.</summary>
    public Task<SendResult> SendAsync(
        string topic, string value, string? key = null, CancellationToken cancel = default)
    {
        var keyBytes = key is null ? null : Encoding.UTF8.GetBytes(key);
        return SendAsync(new(topic, Encoding.UTF8.GetBytes(value)) { Key = keyBytes }, cancel);
    }

    /// <summary>
    /// Sends a message and waits until it is stored. Canceling does not recall a message that is
    /// already buffered.
    /// </summary>
    public async Task<SendResult> SendAsync(
        ProducerRecord record, CancellationToken cancel = default)
    {
        var result = await SubmitAsync(record, cancel).ConfigureAwait(false);
        return await result.WaitAsync(cancel).ConfigureAwait(false);
    }

    /// <summary>
    /// Buffers a message, waiting only if the buffer is full, and returns a task for its result.
    /// </summary>
    public async ValueTask<Task<SendResult>> SubmitAsync(
        ProducerRecord record, CancellationToken cancel = default)
    {
        cancel.ThrowIfCancellationRequested();
        var pending = Prepare(record);
        Task taken;
        lock (cluster.Loop.Gate)
        {
            taken = buffer.TryAdd(pending)
                ? Task.CompletedTask
                : buffer.AddWhenRoom(pending, cancel);
        }

        await taken.ConfigureAwait(false);
        return pending.Task;
    }

    /// <summary>
    /// Buffers a message without waiting. It returns false if the buffer is full.
    /// </summary>
    public bool TrySend(ProducerRecord record, [NotNullWhen(true)] out Task<SendResult>? result)
    {
        var pending = Prepare(record);
        lock (cluster.Loop.Gate)
        {
            result = buffer.TryAdd(pending) ? pending.Task : null;
        }

        return result is not null;
    }

    /// <summary>
    /// Waits until every message sent so far has succeeded or failed. It does not report failures.
    /// </summary>
    public Task FlushAsync(CancellationToken cancel = default) =>
        cluster.Loop.Run(buffer.Flush, cancel);

    /// <summary>
    /// Stops accepting messages and sends the buffered ones. Messages that are still unacknowledged
    /// after the timeout fail.
    /// </summary>
    public Task CloseAsync(TimeSpan timeout) =>
        cluster.Loop.Run(() => buffer.Close(Deadline.After(timeout)));

    /// <summary>Closes the producer, waiting up to 30 seconds.</summary>
    public ValueTask DisposeAsync() => new(CloseAsync(Deadline.CloseTimeout));

    private PendingRecord Prepare(ProducerRecord record)
    {
        record = cluster.Options.OnSend?.Invoke(record) ?? record;
        if (record is { IsScheduled: true, Partition: null }
            && (record.Key is not null || record.Id?.Length > 0)
            && buffer.Options.Partitioner != Murmur2.Partition)
        {
            throw new ArgumentException(
                "A delayed message cannot use a custom Partitioner: set Partition.");
        }

        var activity = Telemetry.Sending(ref record);
        return new(record, activity);
    }
}
