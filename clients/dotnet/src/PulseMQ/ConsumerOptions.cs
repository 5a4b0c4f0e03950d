namespace PulseMQ;

/// <summary>How partitions are read.</summary>
public record ConsumerOptions
{
    /// <summary>The bytes that one fetch asks for.</summary>
    public int FetchBytes { get; init; } = 1 << 20;

    /// <summary>The bytes that are read ahead, of all partitions.</summary>
    public int BufferBytes { get; init; } = 32 << 20;

    /// <summary>Where to go on when an offset is gone; null stops.</summary>
    public Position? Reset { get; init; }

    /// <summary>Whether to go on behind damaged records, instead of stopping.</summary>
    public bool SkipDamaged { get; init; }

    /// <summary>Lets the broker push records: better for many quiet partitions.</summary>
    public bool Push { get; init; }

    internal virtual void Validate()
    {
        Require.Positive(FetchBytes, nameof(FetchBytes));
        Require.Positive(BufferBytes, nameof(BufferBytes));
        if (Reset is { Kind: null })
        {
            throw new ArgumentException("Reset is an offset: take Earliest, Latest or a time.");
        }
    }
}

/// <summary>
/// Hears of a member's partitions. No records are handed out meanwhile; if it throws, the
/// membership ends.
/// </summary>
public delegate Task RebalanceCallback(GroupConsumer consumer, IReadOnlyList<Partition> partitions);

/// <summary>The settings of a member of a stream group.</summary>
public sealed record GroupOptions : ConsumerOptions
{
    /// <summary>
    /// The defaults; a group goes on at the earliest record if its offset is gone.
    /// </summary>
    public GroupOptions() => Reset = Position.Earliest;

    /// <summary>Also reads the topics whose whole name matches this, in RE2's syntax.</summary>
    public string Pattern { get; init; } = "";

    /// <summary>Makes the member static: restarted in time, it keeps its partitions.</summary>
    public string InstanceId { get; init; } = "";

    /// <summary>Where to begin when the group has committed nothing.</summary>
    public Position Start { get; init; } = Position.Earliest;

    /// <summary>The silence after which the member is removed.</summary>
    public TimeSpan SessionTimeout { get; init; } = TimeSpan.FromSeconds(30);

    /// <summary>The time in which the member gives partitions up.</summary>
    public TimeSpan RebalanceTimeout { get; init; } = TimeSpan.FromMinutes(1);

    /// <summary>The member leaves when it neither polls, marks nor commits for so long.</summary>
    public TimeSpan PollInterval { get; init; } = TimeSpan.FromMinutes(5);

    /// <summary>The time between commits in the background.</summary>
    public TimeSpan CommitInterval { get; init; } = TimeSpan.FromSeconds(1);

    /// <summary>Whether asking for the next record marks the last one as processed.</summary>
    public bool AutoMark { get; init; } = true;

    /// <summary>Nothing of these has been returned yet: the moment to seek or pause.</summary>
    public RebalanceCallback? OnAssigned { get; init; }

    /// <summary>These go to another member. What is marked by its end is committed first.</summary>
    public RebalanceCallback? OnRevoked { get; init; }

    /// <summary>These may be another member's already; nothing more is committed.</summary>
    public RebalanceCallback? OnLost { get; init; }

    internal override void Validate()
    {
        base.Validate();
        Require.Positive(RebalanceTimeout, nameof(RebalanceTimeout));
        Require.Positive(PollInterval, nameof(PollInterval));
        Require.Positive(CommitInterval, nameof(CommitInterval));
    }
}

/// <summary>The settings of a member of a queue group.</summary>
public sealed record QueueOptions
{
    /// <summary>Also the topics whose whole name matches this, in RE2's syntax.</summary>
    public string Pattern { get; init; } = "";

    /// <summary>Where a new group begins.</summary>
    public Position Start { get; init; } = Position.Earliest;

    /// <summary>How many messages are worked on at a time.</summary>
    public int Concurrency { get; init; } = 1;

    /// <summary>How many a broker leases before any is settled; null follows the pace.</summary>
    public int? Prefetch { get; init; }

    /// <summary>The silence after which the member is removed.</summary>
    public TimeSpan SessionTimeout { get; init; } = TimeSpan.FromSeconds(30);

    /// <summary>How long a lease lasts; null takes the topic's setting.</summary>
    public TimeSpan? AckTimeout { get; init; }

    /// <summary>For how long the lease of a message is extended.</summary>
    public TimeSpan HandleTimeout { get; init; } = TimeSpan.FromHours(1);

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
