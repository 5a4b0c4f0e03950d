namespace PulseMQ;

/// <summary>The settings for reading partitions.</summary>
public record ConsumerOptions
{
    /// <summary>Gets the maximum size of one fetch, in bytes. The default is 1 MiB.</summary>
    public int FetchBytes { get; init; } = 1 << 20;

    /// <summary>
    /// Gets the maximum number of bytes to prefetch across all partitions. The default is 32 MiB.
    /// </summary>
    public int BufferBytes { get; init; } = 32 << 20;

    /// <summary>
    /// Gets where to continue when an offset is out of range. Null stops the partition.
    /// </summary>
    public Position? Reset { get; init; }

    /// <summary>
    /// Gets whether to skip messages that are corrupt on the broker's disk instead of stopping the
    /// partition.
    /// </summary>
    public bool SkipDamaged { get; init; }

    /// <summary>
    /// Gets whether the broker also pushes a backlog, which lets one busy partition fill the
    /// buffer. By default, a backlog is fetched and only new messages are pushed.
    /// </summary>
    public bool Push { get; init; }

    internal virtual void Validate()
    {
        Require.Positive(FetchBytes, nameof(FetchBytes));
        Require.Positive(BufferBytes, nameof(BufferBytes));
        if (Reset is { Kind: null })
        {
            throw new ArgumentException("Reset must be Earliest, Latest or a time, not an offset.");
        }
    }
}

/// <summary>
/// A callback for changes to a consumer's partitions. Polls return no messages while it runs. If
/// <c>OnRevoked</c> or <c>OnLost</c> throws, the exception is logged and the consumer continues.
/// </summary>
public delegate Task RebalanceCallback(GroupConsumer consumer, IReadOnlyList<Partition> partitions);

/// <summary>The settings of a <see cref="GroupConsumer"/>.</summary>
public sealed record GroupOptions : ConsumerOptions
{
    /// <summary>
    /// Creates the default settings. An out-of-range offset resets to the earliest message.
    /// </summary>
    public GroupOptions() => Reset = Position.Earliest;

    /// <summary>
    /// Gets an RE2 regular expression. Topics whose whole name matches it are also read.
    /// </summary>
    public string Pattern { get; init; } = "";

    /// <summary>
    /// Gets the instance ID for static membership. A consumer that restarts within the session
    /// timeout keeps its partitions.
    /// </summary>
    public string InstanceId { get; init; } = "";

    /// <summary>
    /// Gets where to start when the group has no committed offset. The default is the earliest
    /// message.
    /// </summary>
    public Position Start { get; init; } = Position.Earliest;

    /// <summary>
    /// Gets how long the broker waits for a heartbeat before it removes the consumer from the
    /// group. The default is 30 seconds.
    /// </summary>
    public TimeSpan SessionTimeout { get; init; } = TimeSpan.FromSeconds(30);

    /// <summary>
    /// Gets how long the consumer has to hand over its partitions in a rebalance. The default is 1
    /// minute.
    /// </summary>
    public TimeSpan RebalanceTimeout { get; init; } = TimeSpan.FromMinutes(1);

    /// <summary>
    /// Gets how long the consumer can go without polling, acking or committing before it leaves the
    /// group. It also limits each call of a handler, and the time to ack a message in manual mode.
    /// The default is 5 minutes.
    /// </summary>
    public TimeSpan PollInterval { get; init; } = TimeSpan.FromMinutes(5);

    /// <summary>Gets the interval between background commits. The default is 1 second.</summary>
    public TimeSpan CommitInterval { get; init; } = TimeSpan.FromSeconds(1);

    /// <summary>
    /// Gets how many partitions a handler processes at a time. Each partition's messages stay in
    /// order. The default is 1.
    /// </summary>
    public int Concurrency { get; init; } = 1;

    /// <summary>
    /// Gets whether each message must be acked before the next read. The default is true. False selects
    /// manual mode, in which many messages can be unacked at once. Acks are committed in both modes.
    /// In manual mode, a handler's messages are committed only after an ack or <c>CommitAsync</c>.
    /// </summary>
    public bool AutoMark { get; init; } = true;

    /// <summary>
    /// Gets the callback for newly assigned partitions. It runs before any of their messages are
    /// returned, so it is the place to seek or pause. If it throws, the consumer leaves its group,
    /// and every read fails with an <see cref="MqException"/> that wraps the exception.
    /// </summary>
    public RebalanceCallback? OnAssigned { get; init; }

    /// <summary>
    /// Gets the callback for partitions that are about to move to another consumer. Messages that
    /// are acked by the time it finishes are committed first.
    /// </summary>
    public RebalanceCallback? OnRevoked { get; init; }

    /// <summary>
    /// Gets the callback for partitions that may already belong to another consumer. No more
    /// offsets are committed for them.
    /// </summary>
    public RebalanceCallback? OnLost { get; init; }

    internal override void Validate()
    {
        base.Validate();
        Require.Positive(Concurrency, nameof(Concurrency));
        Require.Positive(RebalanceTimeout, nameof(RebalanceTimeout));
        Require.Positive(PollInterval, nameof(PollInterval));
        Require.Positive(CommitInterval, nameof(CommitInterval));
    }
}

/// <summary>The settings of a <see cref="QueueConsumer"/>.</summary>
public sealed record QueueOptions
{
    /// <summary>
    /// Gets an RE2 regular expression. Topics whose whole name matches it are also read.
    /// </summary>
    public string Pattern { get; init; } = "";

    /// <summary>Gets where a new group starts. The default is the earliest message.</summary>
    public Position Start { get; init; } = Position.Earliest;

    /// <summary>Gets how many jobs the worker processes at a time. The default is 1.</summary>
    public int Concurrency { get; init; } = 1;

    /// <summary>
    /// Gets the maximum number of unacknowledged jobs from each broker. By default, the limit
    /// adapts to the worker's speed.
    /// </summary>
    public int? Prefetch { get; init; }

    /// <summary>
    /// Gets how long the broker waits for a heartbeat before it removes the consumer from the
    /// group. The default is 30 seconds.
    /// </summary>
    public TimeSpan SessionTimeout { get; init; } = TimeSpan.FromSeconds(30);

    /// <summary>
    /// Gets the lease duration. The default is the topic's <c>queue.ack.timeout.ms</c>.
    /// </summary>
    public TimeSpan? AckTimeout { get; init; }

    /// <summary>
    /// Gets how long the client keeps extending the lease of a running job. The default is 1 hour.
    /// </summary>
    public TimeSpan HandleTimeout { get; init; } = TimeSpan.FromHours(1);

    /// <summary>Whether this is a hosted worker, which has no caller to get an error.</summary>
    internal bool InBackground { get; init; }

    internal void Validate()
    {
        Require.Positive(Concurrency, nameof(Concurrency));
        Require.Positive(Prefetch ?? 1, nameof(Prefetch));
        Require.Positive(HandleTimeout, nameof(HandleTimeout));
        if (AckTimeout is { } lease)
        {
            Require.Lease(lease, nameof(AckTimeout));
        }
    }
}
