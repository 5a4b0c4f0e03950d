namespace PulseMQ;

/// <summary>A topic to create. Zero partitions or replicas take the broker's default.</summary>
public sealed record NewTopic(string Name, int Partitions = 0, ushort Replicas = 0)
{
    /// <summary>Those of docs/protocol/topic-settings.md that differ from the defaults.</summary>
    public Dictionary<string, string> Settings { get; init; } = [];
}

/// <summary>A topic, with the settings that are in force.</summary>
public sealed record TopicInfo(
    string Name,
    Guid Id,
    int Partitions,
    int Replicas,
    IReadOnlyDictionary<string, string> Settings);

/// <summary>A cluster, with the addresses of its brokers by their ids.</summary>
public sealed record ClusterInfo(string Id, IReadOnlyDictionary<uint, string> Brokers);

/// <summary>A group and its members.</summary>
public sealed record GroupInfo(
    GroupKind Kind, GroupState State, IReadOnlyList<GroupMemberInfo> Members);

/// <summary>A member and its partitions. The instance id is empty unless it is static.</summary>
public sealed record GroupMemberInfo(
    string Id,
    string InstanceId,
    string ClientName,
    string Host,
    IReadOnlyList<Partition> Partitions);

/// <summary>
/// How far a group has come in a partition, and how many records are behind that.
/// </summary>
public sealed record GroupOffset(Partition Partition, long Committed, long Lag);

/// <summary>
/// The records of a partition that a queue group has not settled, by their state.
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
/// When a recurring schedule delivers, once in the whole cluster. The cron expression has five
/// fields, or six with seconds first; the zone is an IANA name, or empty for UTC.
/// </summary>
public sealed record Schedule(
    string Name, string Cron, string TimeZone = "", CatchUp CatchUp = CatchUp.Latest);

/// <summary>A record that is not due yet. Without a partition its key decides.</summary>
public sealed record WaitingRecord(
    DateTimeOffset Due, int? Partition, byte[]? Key, byte[] Value, IReadOnlyList<Header> Headers);

/// <summary>
/// One page of what waits for a topic. Waiting counts all records, for a while cancelled ones too.
/// The cursor names the next page and is null on the last; the first has the schedules.
/// </summary>
public sealed record Scheduled(
    long Waiting,
    IReadOnlyList<WaitingRecord> Records,
    byte[]? Cursor,
    IReadOnlyList<(Schedule Schedule, WaitingRecord Next)> Schedules);
