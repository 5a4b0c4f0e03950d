using System.Diagnostics.CodeAnalysis;
using System.Text;

namespace PulseMQ;

/// <summary>
/// Sends records. Those of a partition are stored in the order of the calls, and each once. Results
/// fail with a SendException. Thread-safe; arrays may be reused as soon as a call returns.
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

    /// <summary>Sends text, and waits until it is stored.</summary>
    public Task<SendResult> SendAsync(
        string topic, string value, string? key = null, CancellationToken cancel = default)
    {
        var keyBytes = key is null ? null : Encoding.UTF8.GetBytes(key);
        return SendAsync(new(topic, Encoding.UTF8.GetBytes(value)) { Key = keyBytes }, cancel);
    }

    /// <summary>
    /// Sends a record, and waits until it is stored. Cancelling does not call back a record that is
    /// in the buffer.
    /// </summary>
    public async Task<SendResult> SendAsync(
        ProducerRecord record, CancellationToken cancel = default)
    {
        var result = await SubmitAsync(record, cancel).ConfigureAwait(false);
        return await result.WaitAsync(cancel).ConfigureAwait(false);
    }

    /// <summary>Waits only for room in the buffer, and gives the result to come.</summary>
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

    /// <summary>Never waits: false if the buffer is full.</summary>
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
    /// Waits until every record that was sent before has its result, good or bad.
    /// </summary>
    public Task FlushAsync(CancellationToken cancel = default) =>
        cluster.Loop.Run(buffer.Flush, cancel);

    /// <summary>Takes no more records, sends those that wait, and fails what is late.</summary>
    public Task CloseAsync(TimeSpan timeout) =>
        cluster.Loop.Run(() => buffer.Close(Deadline.After(timeout)));

    /// <summary>Closes within 30 seconds.</summary>
    public ValueTask DisposeAsync() => new(CloseAsync(Deadline.CloseTimeout));

    private PendingRecord Prepare(ProducerRecord record)
    {
        record = cluster.Options.OnSend?.Invoke(record) ?? record;
        if (record is { IsScheduled: true, Partition: null }
            && (record.Key is not null || record.Id?.Length > 0)
            && buffer.Options.Partitioner != Murmur2.Partition)
        {
            throw new ArgumentException(
                "The broker places scheduled records without your Partitioner: set Partition.");
        }

        var activity = Telemetry.Sending(ref record);
        return new(record, activity);
    }
}
