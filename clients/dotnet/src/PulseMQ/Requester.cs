using System.Collections.Concurrent;
using System.Globalization;

namespace PulseMQ;

/// <summary>
/// An error that a responder returned instead of a value. The message is the responder's text.
/// </summary>
public sealed class ReplyException(string message) : Exception(message);

/// <summary>Sends requests and receives their replies. It is thread-safe.</summary>
public sealed class Requester : IRequester
{
    private readonly ConcurrentDictionary<string, TaskCompletionSource<ConsumerRecord>> pending =
        [];
    private readonly Producer producer;
    private readonly Consumer consumer;
    private readonly ISerializer serializer;
    private readonly Partition replies;
    private readonly Lock gate = new();
    private MqException? failure; // why replies are not being read
    private Task restart = Task.CompletedTask;

    internal Requester(
        Producer producer, Consumer consumer, ISerializer serializer, Partition replies)
    {
        (this.producer, this.consumer) = (producer, consumer);
        (this.serializer, this.replies) = (serializer, replies);
        consumer.SurvivesOutdatedPassword = true;
        _ = Task.Run(Read);
    }

    /// <inheritdoc/>
    public async Task<TReply> RequestAsync<TReply>(
        string topic, object? payload, TimeSpan timeout, CancellationToken cancel = default)
    {
        var request = new ProducerRecord(topic, serializer.Encode(payload));
        return serializer.Decode<TReply>(
            await RequestAsync(request, timeout, cancel).ConfigureAwait(false));
    }

    /// <inheritdoc/>
    public async Task<ConsumerRecord> RequestAsync(
        ProducerRecord record, TimeSpan timeout, CancellationToken cancel = default)
    {
        Require.Positive(timeout, nameof(timeout));
        if (record.Topic == replies.Topic)
        {
            throw new ArgumentException(
                $"A request to topic '{record.Topic}' would be mistaken for its own reply: "
                + "use a different topic for replies.");
        }

        var id = Guid.NewGuid().ToString();
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(cancel);
        limit.CancelAfter(timeout);
        var duplicate = false;
        try
        {
            await RestartIfStopped().WaitAsync(limit.Token).ConfigureAwait(false);
            var reply = Expect(id);
            var sent = producer.SendAsync(Addressed(record, id, timeout), limit.Token);
            duplicate = (await sent.ConfigureAwait(false)).Duplicate;
            var first = await reply.WaitAsync(limit.Token).ConfigureAwait(false);
            return first.Header(Responder.Error) is { } text
                ? throw new ReplyException(text)
                : first;
        }
        catch (OperationCanceledException) when (!cancel.IsCancellationRequested)
        {
            throw new MqException(
                ErrorKind.Timeout,
                $"no reply to a request to topic '{record.Topic}'"
                + (duplicate ? ", which may have been dropped as a duplicate" : ""));
        }
        finally
        {
            pending.TryRemove(id, out _);
        }
    }

    /// <summary>
    /// Closes the requester immediately. Pending requests fail with <c>Closed</c>.
    /// </summary>
    public async ValueTask DisposeAsync()
    {
        await consumer.DisposeAsync().ConfigureAwait(false);
        await producer.CloseAsync(TimeSpan.Zero).ConfigureAwait(false);
    }

    /// <summary>Works like <see cref="DisposeAsync"/>, but blocks.</summary>
    public void Dispose() => DisposeAsync().AsTask().GetAwaiter().GetResult();

    private ProducerRecord Addressed(ProducerRecord record, string id, TimeSpan timeout) =>
        record with
        {
            Ttl = default,
            ExpiresAt = DateTimeOffset.UtcNow + timeout,
            Headers =
            [
                .. record.Headers,
                Header.Of(Responder.ReplyTo, replies.Topic),
                Header.Of(
                    Responder.ReplyPartition,
                    replies.Number.ToString(CultureInfo.InvariantCulture)),
                Header.Of(Responder.CorrelationId, id),
            ],
        };

    private Task<ConsumerRecord> Expect(string id)
    {
        lock (gate)
        {
            return failure is null
                ? (pending[id] = new(TaskCreationOptions.RunContinuationsAsynchronously)).Task
                : throw new MqException("cannot receive replies", failure);
        }
    }

    /// <summary>Concurrent requests share one attempt.</summary>
    private Task RestartIfStopped()
    {
        lock (gate)
        {
            if (failure is PartitionException stopped && restart.IsCompleted)
            {
                restart = Task.Run(() => Restart(stopped));
                Loop.Forget(restart);
            }

            return failure is PartitionException ? restart : Task.CompletedTask;
        }
    }

    /// <summary>Continues at the end of the partition, since no request is pending.</summary>
    private async Task Restart(MqException stopped)
    {
        await consumer.AssignAsync(replies, Position.Latest);
        lock (gate)
        {
            failure = failure == stopped ? null : failure;
        }
    }

    private void FailPending(MqException reason)
    {
        lock (gate)
        {
            failure = reason;
            foreach (var reply in pending.Values)
            {
                reply.TrySetException(new MqException("cannot receive replies", reason));
                Loop.Forget(reply.Task);
            }
        }
    }

    private async Task Read()
    {
        while (true)
        {
            try
            {
                foreach (var reply in await consumer.PollAsync(500, Timeout.InfiniteTimeSpan))
                {
                    var id = reply.Header(Responder.CorrelationId) ?? "";
                    if (pending.TryGetValue(id, out var to))
                    {
                        to.TrySetResult(reply);
                    }
                }
            }
            catch (PartitionException e)
            {
                if (e.Stopped)
                {
                    FailPending(e);
                }
            }
            catch (MqException e)
            {
                FailPending(e);
                return;
            }
        }
    }
}
