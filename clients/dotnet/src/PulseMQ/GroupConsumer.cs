namespace PulseMQ;

/// <summary>
/// A consumer in a consumer group. Each partition is read by one consumer, in order, with
/// at-least-once delivery.
/// </summary>
/// <remarks>
/// A message is finished only when its handler succeeds or you ack it. Its offset is then committed
/// in the background. Only one task may read at a time; all other members are thread-safe. Seeking
/// or pausing an unassigned partition does nothing, because a rebalance can move a partition at any
/// time.
/// </remarks>
public sealed class GroupConsumer : IGroupConsumer
{
    private readonly Cluster cluster;
    private readonly Fetcher fetcher;
    private readonly GroupOffsets offsets;
    private readonly Handout handout;
    private readonly StreamMember member;
    private readonly GroupOptions options;

    internal GroupConsumer(Cluster cluster, string group, string[] topics, GroupOptions options)
    {
        (this.cluster, Group, this.options) = (cluster, group, options);
        var join = Membership.Request(
            GroupKind.Stream, group, topics, options.Pattern, options.SessionTimeout);
        join = join with
        {
            InstanceId = options.InstanceId,
            RebalanceTimeoutMs = (uint)options.RebalanceTimeout.TotalMilliseconds,
        };
        offsets = new(cluster, group);
        fetcher = new(cluster, options)
        {
            OnGap = (partition, from, to) => offsets.Owned[partition].AddGap(from, to),
        };
        handout = new(cluster.Loop, fetcher, offsets, options);
        member = new(cluster, join, options, this, fetcher, offsets, handout);
        cluster.Register(member, deadline => member.Close(deadline, false), options.SessionTimeout);
        cluster.Loop.Start(member.Run);
    }

    /// <inheritdoc/>
    public string Group { get; }

    /// <inheritdoc/>
    public IReadOnlyList<Partition> Assignment
    {
        get
        {
            lock (cluster.Loop.Gate)
            {
                return offsets.Where(owned => !owned.Lost && !offsets.Closed);
            }
        }
    }

    internal Handout Handout => handout;

    /// <inheritdoc/>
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
    /// Yields each message as it arrives, until the consumer is closed. Ack each message before the
    /// next iteration, or it throws <see cref="ErrorKind.Unfinished"/>. If the loop exits early, its
    /// last message is redelivered unless it was acked.
    /// </summary>
    public async IAsyncEnumerator<ConsumerRecord> GetAsyncEnumerator(
        CancellationToken cancellationToken = default)
    {
        Polling.Poll<ConsumerRecord> poll = PollAsync;
        ConsumerRecord? current = null;
        handout.Enumerating = true;
        try
        {
            while (await Polling.Next(poll, cancellationToken).ConfigureAwait(false) is { } record)
            {
                yield return current = record;

                // In manual mode, another task may still ack the record.
                current = options.AutoMark ? record : null;
            }
        }
        finally
        {
            lock (cluster.Loop.Gate)
            {
                handout.Leave(current);
            }
        }
    }

    /// <inheritdoc/>
    public Task HandleAsync(
        Func<ConsumerRecord, CancellationToken, Task> handler, CancellationToken cancel = default)
    {
        // Staying with one partition for a while keeps only one stored batch decoded.
        var keepTurns = options.Concurrency == 1;
        return new HandlerLoop(cluster, Group, options, handout, 1, keepTurns, Process).Run(cancel);

        Task Process(IReadOnlyList<ConsumerRecord> records, CancellationToken stop) =>
            Telemetry.Process(records[0], Group, handler, records[0], stop);
    }

    /// <inheritdoc/>
    public Task HandleAsync<T>(
        Func<T, ConsumerRecord, CancellationToken, Task> handler,
        CancellationToken cancel = default) =>
        HandleAsync(
            (record, stop) => handler(cluster.Options.Serializer.Decode<T>(record), record, stop),
            cancel);

    /// <inheritdoc/>
    public Task HandleBatchesAsync(
        int max,
        Func<IReadOnlyList<ConsumerRecord>, CancellationToken, Task> handler,
        CancellationToken cancel = default)
    {
        Require.Positive(max, nameof(max));
        return new HandlerLoop(cluster, Group, options, handout, max, false, handler).Run(cancel);
    }

    /// <inheritdoc/>
    public void Ack(ConsumerRecord record) => Ack(record, mark: false);

    /// <inheritdoc/>
    public void Ack(IEnumerable<ConsumerRecord> records)
    {
        // A lazy sequence must not run under the gate.
        var list = records as IReadOnlyList<ConsumerRecord> ?? [.. records];
        lock (cluster.Loop.Gate)
        {
            handout.Activity.Touch();
            for (int index = 0, count; index < list.Count; index += count)
            {
                count = OwnedPartition.RunLength(list, index);
                handout.Ack(list[index], count);
            }
        }
    }

    /// <inheritdoc/>
    public void MarkProcessed(ConsumerRecord record) => Ack(record, mark: true);

    /// <inheritdoc/>
    public async Task CommitAsync(CancellationToken cancel = default)
    {
        lock (cluster.Loop.Gate)
        {
            // This comes first, so that it doesn't cover the calls that return while the commit waits.
            handout.AckLastRead();
        }

        await handout.SendsEnded(cancel).ConfigureAwait(false);
        List<OwnedPartition> blocked;
        lock (cluster.Loop.Gate)
        {
            handout.CheckOwnCall();
            blocked = offsets.Active().FindAll(each => each.Staged is not null
                || (each.NeedsRewind && !each.Open.IsEmpty));
        }

        await cluster.Loop.Run(offsets.CommitAndWait, cancel).ConfigureAwait(false);
        lock (cluster.Loop.Gate)
        {
            handout.CheckLoopExit();
            if (handout.LostUncommitted)
            {
                throw new MqException(Code.StaleEpoch, "a partition was reassigned to another consumer");
            }
        }

        if (blocked is [{ Partition: var first }, ..])
        {
            throw new MqException(
                Code.InvalidTransactionState,
                $"cannot commit {first}: a transaction on its messages is open or did not commit");
        }
    }

    /// <inheritdoc/>
    public async Task CommitMarkedAsync(CancellationToken cancel = default)
    {
        await handout.SendsEnded(cancel).ConfigureAwait(false);
        await cluster.Loop.Run(offsets.CommitAndWait, cancel).ConfigureAwait(false);
    }

    /// <inheritdoc/>
    public async Task SeekAsync(
        Partition partition, Position to, CancellationToken cancel = default)
    {
        var place = await cluster.Pin(partition, to, cancel).ConfigureAwait(false);
        lock (cluster.Loop.Gate)
        {
            handout.Open.Seek(partition, place);
        }
    }

    /// <inheritdoc/>
    public void Pause(Partition partition) => SetPaused(partition, true);

    /// <inheritdoc/>
    public void Resume(Partition partition) => SetPaused(partition, false);

    /// <inheritdoc/>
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

    /// <summary>Works like <see cref="DisposeAsync"/>, but blocks.</summary>
    public void Dispose() => DisposeAsync().AsTask().GetAwaiter().GetResult();

    private void Ack(ConsumerRecord record, bool mark)
    {
        lock (cluster.Loop.Gate)
        {
            handout.Activity.Touch();
            handout.Ack(record, 1, mark);
        }
    }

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
