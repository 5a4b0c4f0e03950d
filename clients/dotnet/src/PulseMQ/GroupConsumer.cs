using System.Diagnostics;

namespace PulseMQ;

/// <summary>
/// A member of a stream group: each partition is read by one member, in order, at least once. A
/// record counts as processed when the next one is asked for, and is committed in the background.
/// One task reads; all else is thread-safe. Seeking or pausing a partition that the member does not
/// have does nothing, since it may move at any moment.
/// </summary>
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

    /// <summary>The group's name.</summary>
    public string Group { get; }

    /// <summary>The partitions that the member has now.</summary>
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
    /// Waits for at least one record and returns up to max; none when the time has run out. After a
    /// PartitionException the other partitions go on; any other failure is final.
    /// </summary>
    public async ValueTask<IReadOnlyList<ConsumerRecord>> PollAsync(
        int max, TimeSpan timeout, CancellationToken cancel = default)
    {
        Require.Positive(max, nameof(max));
        var records = await handout.Poll(max, Deadline.After(timeout), cancel)
            .ConfigureAwait(false);
        records.ForEach(record => Telemetry.Received(cluster.Options, record, Group));
        return records;
    }

    /// <summary>
    /// Waits for one record after the other, until the consumer is closed. The record that the loop
    /// is left with comes again, unless it was marked or committed.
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
    /// The loop, with each record in an activity of the trace that it was sent in.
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

    /// <summary>Lets the next commit include this record, and all before it.</summary>
    public void MarkProcessed(ConsumerRecord record)
    {
        lock (cluster.Loop.Gate)
        {
            handout.Mark(record);
        }
    }

    /// <summary>Commits every record that has been returned.</summary>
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
            throw new MqException(Code.StaleEpoch, "the last records have gone to another member");
        }
    }

    /// <summary>Commits what counts as processed.</summary>
    public Task CommitMarkedAsync(CancellationToken cancel = default) =>
        cluster.Loop.Run(() => offsets.Commit(), cancel);

    /// <summary>Goes on elsewhere. What is committed does not go back.</summary>
    public async Task SeekAsync(
        Partition partition, Position to, CancellationToken cancel = default)
    {
        var place = await cluster.Pin(partition, to, cancel).ConfigureAwait(false);
        lock (cluster.Loop.Gate)
        {
            handout.Seek(partition, place);
        }
    }

    /// <summary>Returns nothing of a partition until it is resumed or assigned anew.</summary>
    public void Pause(Partition partition) => SetPaused(partition, true);

    /// <summary>Goes on where the partition was paused.</summary>
    public void Resume(Partition partition) => SetPaused(partition, false);

    /// <summary>
    /// Waits for the record that a loop has at hand, commits and leaves; fails if that commit did.
    /// Do not await it within the loop.
    /// </summary>
    public async Task CloseAsync(TimeSpan timeout)
    {
        if (await Close(timeout).ConfigureAwait(false) is { } failure)
        {
            throw new MqException($"closing a member of group '{Group}'", failure);
        }
    }

    /// <summary>Closes within 30 seconds; a commit that fails is only a warning.</summary>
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
