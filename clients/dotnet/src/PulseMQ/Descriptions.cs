namespace PulseMQ;

/// <summary>
/// The definition of a new topic. A partition or replica count of 0 selects the broker's default.
/// </summary>
public sealed record NewTopic(string Name, int Partitions = 0, ushort Replicas = 0)
{
    /// <summary>
    /// Gets the settings that override the defaults. They are listed in
    /// docs/protocol/topic-settings.md.
    /// </summary>
    public Dictionary<string, string> Settings { get; init; } = [];
}

/// <summary>A topic and its effective settings.</summary>
public sealed record TopicInfo(
    string Name,
    Guid Id,
    int Partitions,
    int Replicas,
    IReadOnlyDictionary<string, string> Settings);

/// <summary>A cluster's ID and its broker addresses, keyed by node ID.</summary>
public sealed record ClusterInfo(string Id, IReadOnlyDictionary<uint, string> Brokers);

/// <summary>The kind, state and consumers of a group.</summary>
public sealed record GroupInfo(
    GroupKind Kind, GroupState State, IReadOnlyList<GroupMemberInfo> Members);

/// <summary>
/// A consumer and its assigned partitions. The instance ID is empty unless the consumer uses static
/// membership.
/// </summary>
public sealed record GroupMemberInfo(
    string Id,
    string InstanceId,
    string ClientName,
    string Host,
    IReadOnlyList<Partition> Partitions);

/// <summary>A group's committed offset and lag in a partition. An unknown lag is -1.</summary>
public sealed record GroupOffset(Partition Partition, long Committed, long Lag);

/// <summary>
/// A queue group's job counts in one partition: ready (<c>Available</c>), in flight
/// (<c>Leased</c>), waiting for a retry (<c>Delayed</c>), being dead-lettered (<c>Dying</c>),
/// permanently failed (<c>Dead</c>) and waiting for an earlier job with the same key
/// (<c>KeyWaiting</c>). <c>Hold</c> reports what is blocking delivery.
/// </summary>
public sealed record QueueInfo(
    Partition Partition,
    long Available,
    long Leased,
    long Delayed,
    long Dying,
    long Dead,
    long KeyWaiting,
    QueueHold Hold);

/// <summary>
/// A cron schedule. Each occurrence sends one message, not one per node. The expression has five fields, or six with
/// seconds first. The time zone is an IANA name, or empty for UTC.
/// </summary>
public sealed record Schedule(
    string Name, string Cron, string TimeZone = "", CatchUp CatchUp = CatchUp.Latest);

/// <summary>A message that is not due yet. If the partition is null, the key selects it.</summary>
public sealed record WaitingRecord(
    DateTimeOffset Due, int? Partition, byte[]? Key, byte[] Value, IReadOnlyList<Header> Headers);

/// <summary>
/// One page of a topic's delayed messages. <c>Waiting</c> is the total count, which may include
/// recently canceled messages. <c>Cursor</c> selects the next page and is null on the last one.
/// Only the first page includes the cron schedules.
/// </summary>
public sealed record Scheduled(
    long Waiting,
    IReadOnlyList<WaitingRecord> Records,
    byte[]? Cursor,
    IReadOnlyList<(Schedule Schedule, WaitingRecord Next)> Schedules);
