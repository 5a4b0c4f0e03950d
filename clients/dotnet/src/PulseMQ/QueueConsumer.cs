using System.Diagnostics;

namespace PulseMQ;

/// <summary>
/// A member of a queue group: each record is leased to one member and settled on its own, at least
/// once and in no order. Any number of tasks may read it.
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

    /// <summary>The group's name.</summary>
    public string Group { get; }

    /// <summary>
    /// Waits for at least one message and returns up to max; none when the time has run out. The
    /// caller settles each. After a PartitionException the other partitions go on.
    /// </summary>
    public async ValueTask<IReadOnlyList<QueueMessage>> PollAsync(
        int max, TimeSpan timeout, CancellationToken cancel = default)
    {
        Require.Positive(max, nameof(max));
        var messages = await member.Inbox.Poll(max, Deadline.After(timeout), cancel)
            .ConfigureAwait(false);
        messages.ForEach(message => Telemetry.Received(cluster.Options, message.Record, Group));
        return messages;
    }

    /// <summary>
    /// Waits for one message after the other, until the consumer is closed. One that is not settled
    /// is acknowledged when the loop goes on, and comes again if the loop is left.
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
                _ = message.NackAsync(reason: "the loop was left");
            }
        }
    }

    /// <summary>
    /// Handles as many messages at a time as the concurrency says, until the consumer is closed.
    /// One that the handler has not settled is acknowledged if it returns, and comes again if it
    /// throws.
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
                await Process(message, () => handler(message, stop));
            }
        });
    }

    /// <summary>Leases nothing more, and gives back what was not begun.</summary>
    public void Pause() => member.Pause(true);

    /// <summary>Leases again.</summary>
    public void Resume() => member.Pause(false);

    /// <summary>
    /// Gives back what was not begun, waits until the rest is settled, and leaves.
    /// </summary>
    public Task CloseAsync(TimeSpan timeout) =>
        cluster.Loop.Run(() => member.Close(Deadline.After(timeout), true));

    /// <summary>Closes within 30 seconds.</summary>
    public ValueTask DisposeAsync() => new(CloseAsync(Deadline.CloseTimeout));

    private async Task Process(QueueMessage message, Func<Task> handler)
    {
        try
        {
            await Telemetry.Process(message.Record, Group, handler);
        }
        catch (Exception e)
        {
            cluster.Loop.Warn($"the handler failed for {message.Record}", e);
            _ = message.NackAsync(reason: $"{e.GetType().Name}: {e.Message}");
        }
    }
}
