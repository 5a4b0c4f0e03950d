using System.Diagnostics.CodeAnalysis;
using System.Text;

namespace PulseMQ;

/// <summary>
/// A producer that sends messages to topics. It is thread-safe. Within a partition, messages are
/// stored in send order and without duplicates, even when the producer retries. A failed send
/// throws <see cref="SendException"/>. You can reuse the key and value arrays as soon as a call
/// returns.
/// </summary>
/// <remarks>
/// If the process exits before the client is disposed, producers get 5 seconds to flush, and report lost
/// messages on standard error. For bulk loads, setting <c>ConcurrentGarbageCollection</c> to false in the
/// project file can raise throughput, but full collections then pause the application for longer.
/// </remarks>
public sealed class Producer : IProducer
{
    private readonly Cluster cluster;
    private readonly SendBuffer buffer;
    private int warned;

    internal Producer(Cluster cluster, ProducerOptions options)
    {
        options.Validate();
        this.cluster = cluster;
        buffer = new(cluster, options);
        cluster.Producers.Open(options);
    }

    /// <summary>The handler call that a send belongs to. A requester reports its own failures.</summary>
    private HandlerSends? Call => buffer.Options.ReportsFailures ? HandlerSends.Current : null;

    /// <inheritdoc/>
    public Task<SendResult> SendAsync(
        string topic, string value, string? key = null, CancellationToken cancel = default)
    {
        var keyBytes = key is null ? null : Encoding.UTF8.GetBytes(key);
        return SendAsync(new(topic, Encoding.UTF8.GetBytes(value)) { Key = keyBytes }, cancel);
    }

    /// <inheritdoc/>
    public Task<SendResult> SendAsync(ProducerRecord record, CancellationToken cancel = default)
    {
        if (cancel.IsCancellationRequested)
        {
            return Canceled(record, cancel);
        }

        // This method is not async, because the record must know which task its sender has.
        var send = Prepare(record, out var body, cancel);
        lock (cluster.Loop.Gate)
        {
            _ = Add(send, body, cancel);
        }

        return send.Record.Returned;
    }

    /// <inheritdoc/>
    public async ValueTask<Task<SendResult>> SubmitAsync(
        ProducerRecord record, CancellationToken cancel = default)
    {
        if (cancel.IsCancellationRequested)
        {
            await Canceled(record, cancel).ConfigureAwait(false);
        }

        var send = Prepare(record, out var body, CancellationToken.None);
        Task taken;
        lock (cluster.Loop.Gate)
        {
            taken = Add(send, body, cancel);
        }

        await taken.ConfigureAwait(false);
        return send.Record.Task;
    }

    /// <inheritdoc/>
    public bool TrySend(ProducerRecord record, [NotNullWhen(true)] out Task<SendResult>? result)
    {
        var send = Prepare(record, out var body, CancellationToken.None);
        lock (cluster.Loop.Gate)
        {
            result = buffer.TryAdd(send, body) ? send.Record.Task : null;
            if (result is not null)
            {
                Call?.Add(send.Record, Task.CompletedTask);
            }
        }

        return result is not null;
    }

    /// <inheritdoc/>
    public async Task FlushAsync(CancellationToken cancel = default)
    {
        await cluster.Loop.Run(buffer.Flush, cancel).ConfigureAwait(false);
        await cluster.Producers.Failed.Report(buffer.Unreceived, cancel).ConfigureAwait(false);
    }

    /// <inheritdoc/>
    public async Task CloseAsync(TimeSpan timeout)
    {
        await Close(timeout).ConfigureAwait(false);
        await cluster.Producers.Failed.Report(buffer.Unreceived).ConfigureAwait(false);
    }

    /// <summary>Works like <see cref="CloseAsync"/> with a timeout of 30 seconds.</summary>
    public ValueTask DisposeAsync() =>
        new(buffer.Options.Hosted ? Close(Deadline.CloseTimeout) : CloseAsync(Deadline.CloseTimeout));

    /// <summary>Works like <see cref="DisposeAsync"/>, but blocks.</summary>
    public void Dispose() => DisposeAsync().AsTask().GetAwaiter().GetResult();

    private Task Close(TimeSpan timeout) => cluster.Loop.Run(() => buffer.Close(Deadline.After(timeout)));

    private Task Add(in UnroutedRecord send, in RecordBody body, CancellationToken cancel)
    {
        var taken = buffer.TryAdd(send, body) ? Task.CompletedTask : buffer.AddWhenRoom(send, body, cancel);
        Call?.Add(send.Record, taken);
        return taken;
    }

    /// <summary>A canceled send fails its handler call, because the handler may never await it.</summary>
    private Task<SendResult> Canceled(ProducerRecord record, CancellationToken cancel)
    {
        if (Call is { } call)
        {
            var unsent = new PendingRecord(record, 0, null);
            unsent.SetCanceled(cancel);
            call.Add(unsent, Task.CompletedTask);
        }

        return Task.FromCanceled<SendResult>(cancel);
    }

    private UnroutedRecord Prepare(ProducerRecord record, out RecordBody body, CancellationToken cancel)
    {
        record = cluster.Options.OnSend?.Invoke(record) ?? record;
        if (record is { IsScheduled: true, Partition: null }
            && (record.Key is not null || record.Id?.Length > 0)
            && buffer.Partitioner is not null)
        {
            throw new ArgumentException(
                "A delayed message cannot use a custom Partitioner: set Partition.");
        }

        if (SentHeaders.Warning(record) is { } warning && Interlocked.Exchange(ref warned, 1) == 0)
        {
            cluster.Loop.Warn(warning);
        }

        var activity = Telemetry.Sending(ref record);
        body = new(record);
        var pending = cancel.CanBeCanceled
            ? new CancelableRecord(record, body.Size, activity, cancel)
            : new PendingRecord(record, body.Size, activity);
        if (body.Size > BlockPool.BodyBytesMax)
        {
            pending.Encode(body, null);
        }

        return new(pending, Destination.Of(record));
    }
}
