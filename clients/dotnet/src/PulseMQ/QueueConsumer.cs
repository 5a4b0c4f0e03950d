using System.Diagnostics;

namespace PulseMQ;

/// <summary>
/// A worker in a queue group. Each job is leased to one worker and acknowledged individually.
/// Delivery is at least once, and unordered by default. Any number of tasks can read from it.
/// </summary>
public sealed class QueueConsumer : IAsyncEnumerable<QueueMessage>, IAsyncDisposable
{
    private readonly Cluster cluster;
    private readonly QueueMember member;
    private readonly int concurrency;

    internal QueueConsumer(Cluster cluster, string group, string[] topics, QueueOptions options)
    {
        options.Validate();
        (this.cluster, Group, concurrency) = (cluster, group, options.Concurrency);
        var join = Membership.Request(
            GroupKind.Queue, group, topics, options.Pattern, options.SessionTimeout);
        member = new(cluster, join, options);
    }

    /// <summary>Gets the group name.</summary>
    public string Group { get; }

    /// <summary>
    /// Waits for at least one job and returns up to <c>max</c>. The list is empty if the timeout
    /// expires. The caller must ack, nack, reject or release each job. After a
    /// <see cref="PartitionException"/>, the other partitions are still being read.
    /// </summary>
    public async ValueTask<IReadOnlyList<QueueMessage>> PollAsync(
        int max, TimeSpan timeout, CancellationToken cancel = default)
    {
        Require.Positive(max, nameof(max));
        var messages = await member.Inbox.Poll(max, Deadline.After(timeout), cancel)
            .ConfigureAwait(false);
        messages.ForEach(message => Telemetry.Received(cluster, message.Record, Group));
        return messages;
    }

    /// <summary>
    /// Yields each job as it arrives, until the consumer is closed. Unless you choose another
    /// outcome, a job is acked when the loop continues and nacked when the loop exits early.
    /// </summary>
    public async IAsyncEnumerator<QueueMessage> GetAsyncEnumerator(
        CancellationToken cancellationToken = default)
    {
        Polling.Poll<QueueMessage> poll = PollAsync;
        while (await Polling.Next(poll, cancellationToken).ConfigureAwait(false) is { } message)
        {
            try
            {
                yield return message;
                _ = message.AckAsync();
            }
            finally
            {
                _ = message.NackAsync(reason: "the worker's loop exited before the job finished");
            }
        }
    }

    /// <summary>
    /// Runs up to <c>Concurrency</c> handlers at a time until the consumer is closed. A job is
    /// acked when the handler returns and nacked when it throws, unless the handler already chose
    /// an outcome. A job whose handler is canceled through the token is released without counting
    /// an attempt. To let running jobs finish instead, close the consumer.
    /// </summary>
    public Task HandleAsync(
        Func<QueueMessage, CancellationToken, Task> handler, CancellationToken cancel = default)
    {
        var parallel = new ParallelOptions
        {
            MaxDegreeOfParallelism = concurrency,
            CancellationToken = cancel,
        };
        return Parallel.ForAsync(0, concurrency, parallel, async (_, stop) =>
        {
            await foreach (var message in this.WithCancellation(stop))
            {
                await Process(message, () => handler(message, stop), stop);
            }
        });
    }

    /// <summary>Stops leasing jobs and releases the prefetched ones.</summary>
    public void Pause() => member.Pause(true);

    /// <summary>Resumes leasing jobs.</summary>
    public void Resume() => member.Pause(false);

    /// <summary>
    /// Releases the prefetched jobs, waits for the running ones, and leaves the group.
    /// </summary>
    public Task CloseAsync(TimeSpan timeout) =>
        cluster.Loop.Run(() => member.Close(Deadline.After(timeout), true));

    /// <summary>Closes the consumer, waiting up to 30 seconds.</summary>
    public ValueTask DisposeAsync() => new(CloseAsync(Deadline.CloseTimeout));

    private async Task Process(QueueMessage message, Func<Task> handler, CancellationToken stop)
    {
        try
        {
            await Telemetry.Process(message.Record, Group, handler);
        }
        catch (OperationCanceledException) when (stop.IsCancellationRequested)
        {
            _ = message.ReleaseAsync();
        }
        catch (Exception e)
        {
            cluster.Loop.Warn($"the handler failed for {message.Record}", e);
            _ = message.NackAsync(reason: $"{e.GetType().Name}: {e.Message}");
        }
    }
}
