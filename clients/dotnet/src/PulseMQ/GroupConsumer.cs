using System.Diagnostics;

namespace PulseMQ;

/// <summary>
/// A consumer in a consumer group. Each partition is read by one consumer, in order, with
/// at-least-once delivery.
/// </summary>
/// <remarks>
/// A message counts as processed when its handler returns, or when you request the next one. Its
/// offset is committed in the background. Only one task may read at a time; all other members are
/// thread-safe. Seeking or pausing an unassigned partition does nothing, because a rebalance can
/// move a partition at any time.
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
        handout = new(cluster.Loop, fetcher, offsets, options.AutoMark, new(options.PollInterval));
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
    /// Yields each message as it arrives, until the consumer is closed. If the loop exits early,
    /// its last message is redelivered unless it was marked or committed. With
    /// <c>AutoMark</c>, never read ahead, as <c>Parallel.ForEachAsync</c> and <c>Chunk</c> do.
    /// </summary>
    public IAsyncEnumerator<ConsumerRecord> GetAsyncEnumerator(
        CancellationToken cancellationToken = default) =>
        options.AutoMark
            ? ReadAhead.Guard(
                cluster.Loop,
                Read(cancellationToken),
                "commit messages before they are processed. Use PollAsync, and finish each batch "
                + "before the next poll.",
                handout.Positions.IsMarked)
            : Read(cancellationToken);

    /// <inheritdoc/>
    public Task HandleAsync(
        Func<ConsumerRecord, CancellationToken, Task> handler, CancellationToken cancel = default)
    {
        return options.Concurrency == 1
            ? HandleInLoop(Process, cancel)
            : HandleBatchesAsync(1, (records, stop) => Process(records[0], stop), cancel);

        Task Process(ConsumerRecord record, CancellationToken stop) =>
            Telemetry.Process(record, Group, () => handler(record, stop));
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
        return new HandlerLoop(cluster, Group, options, handout, max, handler).Run(cancel);
    }

    /// <inheritdoc/>
    public void MarkProcessed(ConsumerRecord record)
    {
        lock (cluster.Loop.Gate)
        {
            handout.Mark(record);
        }
    }

    /// <inheritdoc/>
    public async Task CommitAsync(CancellationToken cancel = default)
    {
        List<OwnedPartition> blocked;
        lock (cluster.Loop.Gate)
        {
            handout.MarkAll();
            blocked = offsets.Active()
                .FindAll(each => each.Committable.Offset < each.Processed.Offset);
        }

        await CommitMarkedAsync(cancel).ConfigureAwait(false);
        lock (cluster.Loop.Gate)
        {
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
    public Task CommitMarkedAsync(CancellationToken cancel = default) =>
        cluster.Loop.Run(offsets.CommitAndWait, cancel);

    /// <inheritdoc/>
    public async Task SeekAsync(
        Partition partition, Position to, CancellationToken cancel = default)
    {
        var place = await cluster.Pin(partition, to, cancel).ConfigureAwait(false);
        lock (cluster.Loop.Gate)
        {
            handout.Positions.Seek(partition, place);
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

    /// <summary>Runs a handler as the body of a loop, so a commit covers its message.</summary>
    private async Task HandleInLoop(
        Func<ConsumerRecord, CancellationToken, Task> handler, CancellationToken cancel)
    {
        using var work = CancellationTokenSource.CreateLinkedTokenSource(cancel, handout.GaveUp);
        handout.HandlingInLoop = true;
        handout.InsideHandler.Value = true;
        try
        {
            await foreach (var record in this.WithCancellation(cancel).ConfigureAwait(false))
            {
                await handler(record, work.Token).ConfigureAwait(false);

                // A canceled handler may have returned early.
                handout.GaveUp.ThrowIfCancellationRequested();
            }
        }
        catch (OperationCanceledException) when (work.IsCancellationRequested)
        {
            cancel.ThrowIfCancellationRequested();
        }
        catch (MqException e) when (e.Temporary)
        {
            handout.Status.HandlerLoopEnded(e);
            throw;
        }
        finally
        {
            handout.HandlingInLoop = false;
        }
    }

    private async IAsyncEnumerator<ConsumerRecord> Read(CancellationToken cancel)
    {
        Polling.Poll<ConsumerRecord> poll = PollAsync;
        ConsumerRecord? atHand = null;
        handout.Enumerating = true;
        try
        {
            while (await Polling.Next(poll, cancel).ConfigureAwait(false) is { } record)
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
