using System.Diagnostics;

namespace PulseMQ;

/// <summary>
/// A consumer in a consumer group. Each partition is read by one consumer, in order, with
/// at-least-once delivery.
/// </summary>
/// <remarks>
/// A message counts as processed when you request the next one, and its offset is committed in the
/// background. Only one task may read at a time; all other members are thread-safe. Seeking or
/// pausing an unassigned partition does nothing, because a rebalance can move a partition at any
/// time.
/// </remarks>
public sealed class GroupConsumer : IAsyncEnumerable<ConsumerRecord>, IAsyncDisposable
{
    private readonly Cluster cluster;
    private readonly Fetcher fetcher;
    private readonly GroupOffsets offsets;
    private readonly Handout handout;
    private readonly StreamMember member;

    internal GroupConsumer(Cluster cluster, string group, string[] topics, GroupOptions options)
    {
        (this.cluster, Group) = (cluster, group);
        var join = Membership.Request(
            GroupKind.Stream, group, topics, options.Pattern, options.SessionTimeout);
        join = join with
        {
            InstanceId = options.InstanceId,
            RebalanceTimeoutMs = (uint)options.RebalanceTimeout.TotalMilliseconds,
        };
        fetcher = new(cluster, options);
        offsets = new(cluster, group);
        handout = new(cluster.Loop, fetcher, offsets, options.AutoMark);
        member = new(cluster, join, options, this, fetcher, offsets, handout);
        cluster.Register(member, deadline => member.Close(deadline, false), options.SessionTimeout);
        cluster.Loop.Start(member.Run);
    }

    /// <summary>Gets the group name.</summary>
    public string Group { get; }

    /// <summary>Gets the partitions currently assigned to this consumer.</summary>
    public IReadOnlyList<Partition> Assignment
    {
        get
        {
            lock (cluster.Loop.Gate)
            {
                return offsets.Where(owned => !owned.Lost);
            }
        }
    }

    /// <summary>
    /// Waits for at least one message and returns up to <c>max</c>. The list is empty if the
    /// timeout expires. After a <see cref="PartitionException"/>, the other partitions are still
    /// being read. Any other <see cref="MqException"/> is permanent.
    /// </summary>
    public async ValueTask<IReadOnlyList<ConsumerRecord>> PollAsync(
        int max, TimeSpan timeout, CancellationToken cancel = default)
    {
        Require.Positive(max, nameof(max));
        var records = await handout.Poll(max, Deadline.After(timeout), cancel)
            .ConfigureAwait(false);
        records.ForEach(record => Telemetry.Received(cluster, record, Group));
        return records;
    }

    /// <summary>
    /// Yields each message as it arrives, until the consumer is closed. If the loop exits early,
    /// its last message is redelivered unless it was marked or committed.
    /// </summary>
    public async IAsyncEnumerator<ConsumerRecord> GetAsyncEnumerator(
        CancellationToken cancellationToken = default)
    {
        Polling.Poll<ConsumerRecord> poll = PollAsync;
        ConsumerRecord? atHand = null;
        handout.Enumerating = true;
        try
        {
            while (await Polling.Next(poll, cancellationToken).ConfigureAwait(false) is { } record)
            {
                yield return atHand = record;
                atHand = null;
            }
        }
        finally
        {
            lock (cluster.Loop.Gate)
            {
                handout.Leave(atHand);
            }
        }
    }

    /// <summary>
    /// Calls the handler for each message, inside an activity that continues the sender's trace.
    /// </summary>
    public async Task HandleAsync(
        Func<ConsumerRecord, CancellationToken, Task> handler, CancellationToken cancel = default)
    {
        await foreach (var record in this.WithCancellation(cancel).ConfigureAwait(false))
        {
            await Telemetry.Process(record, Group, () => handler(record, cancel))
                .ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Marks this message and all earlier ones in its partition as processed, so the next commit
    /// includes them.
    /// </summary>
    public void MarkProcessed(ConsumerRecord record)
    {
        lock (cluster.Loop.Gate)
        {
            handout.Mark(record);
        }
    }

    /// <summary>Commits every message returned so far.</summary>
    public async Task CommitAsync(CancellationToken cancel = default)
    {
        bool owned;
        lock (cluster.Loop.Gate)
        {
            owned = handout.MarkAll();
        }

        await CommitMarkedAsync(cancel).ConfigureAwait(false);
        if (!owned)
        {
            throw new MqException(Code.StaleEpoch, "a partition was reassigned to another consumer");
        }
    }

    /// <summary>Commits only the messages marked as processed.</summary>
    public Task CommitMarkedAsync(CancellationToken cancel = default) =>
        cluster.Loop.Run(() => offsets.Commit(), cancel);

    /// <summary>
    /// Moves the read position of a partition. The committed offset never moves backward.
    /// </summary>
    public async Task SeekAsync(
        Partition partition, Position to, CancellationToken cancel = default)
    {
        var place = await cluster.Pin(partition, to, cancel).ConfigureAwait(false);
        lock (cluster.Loop.Gate)
        {
            handout.Seek(partition, place);
        }
    }

    /// <summary>
    /// Stops returning messages from a partition until it is resumed or reassigned.
    /// </summary>
    public void Pause(Partition partition) => SetPaused(partition, true);

    /// <summary>Resumes reading a paused partition.</summary>
    public void Resume(Partition partition) => SetPaused(partition, false);

    /// <summary>
    /// Waits for the loop to finish its current message, then commits and leaves the group. It
    /// throws if the commit fails. Do not await it from inside the loop.
    /// </summary>
    public async Task CloseAsync(TimeSpan timeout)
    {
        if (await Close(timeout).ConfigureAwait(false) is { } failure)
        {
            throw new MqException($"the final commit failed for group '{Group}'", failure);
        }
    }

    /// <summary>
    /// Closes the consumer, waiting up to 30 seconds. A failed commit is only logged as a warning.
    /// </summary>
    public ValueTask DisposeAsync() => new(Close(Deadline.CloseTimeout));

    private Task<MqException?> Close(TimeSpan timeout) =>
        cluster.Loop.Run(() => member.Close(Deadline.After(timeout), true));

    private void SetPaused(Partition partition, bool paused)
    {
        lock (cluster.Loop.Gate)
        {
            if (fetcher.Has(partition))
            {
                fetcher.Pause(partition, paused);
            }
        }
    }
}
