using System.Diagnostics.CodeAnalysis;

namespace PulseMQ;

/// <summary>The interface of <see cref="Admin"/>, for dependency injection and mocks.</summary>
[SuppressMessage("Naming", "CA1716", Justification = "The names match the released class.")]
public interface IAdmin
{
    /// <summary>Returns the cluster ID and the addresses of its brokers.</summary>
    Task<ClusterInfo> DescribeClusterAsync(CancellationToken cancel = default);

    /// <summary>Creates a topic. It fails with <c>TopicExists</c> if the name is taken.</summary>
    Task CreateTopicAsync(NewTopic topic, CancellationToken cancel = default);

    /// <summary>
    /// Atomically changes a topic's settings and increases its partition count. A null value resets
    /// a setting to the broker's default. A change that would lose or reorder messages fails with
    /// <c>UNCONFIRMED_DATA_LOSS</c>.
    /// </summary>
    Task AlterTopicAsync(
        string name,
        IReadOnlyDictionary<string, string?>? settings = null,
        int? partitions = null,
        CancellationToken cancel = default);

    /// <summary>
    /// Changes a topic. With <paramref name="allowDataLoss"/>, the change may lose or reorder
    /// messages.
    /// </summary>
    Task AlterTopicAsync(
        string name,
        bool allowDataLoss,
        IReadOnlyDictionary<string, string?>? settings = null,
        int? partitions = null,
        CancellationToken cancel = default);

    /// <summary>Deletes a topic and all of its messages.</summary>
    Task DeleteTopicAsync(string name, CancellationToken cancel = default);

    /// <summary>
    /// Returns the names of all topics, sorted. It fails if no node can confirm a complete list
    /// within the request timeout.
    /// </summary>
    Task<string[]> ListTopicsAsync(CancellationToken cancel = default);

    /// <summary>
    /// Returns the partitions of a topic. It fails with <c>UnknownTopic</c> if the topic does not
    /// exist.
    /// </summary>
    Task<Partition[]> GetPartitionsAsync(
        string topic, CancellationToken cancel = default);

    /// <summary>Returns a topic's partition count, replica count and settings.</summary>
    Task<TopicInfo> DescribeTopicAsync(string name, CancellationToken cancel = default);

    /// <summary>Resolves a position to an offset.</summary>
    Task<long> GetOffsetAsync(
        Partition partition, Position position, CancellationToken cancel = default);

    /// <summary>
    /// Permanently deletes the messages before an offset, and returns the partition's new start
    /// offset.
    /// </summary>
    Task<long> DeleteRecordsAsync(
        Partition partition, long before, CancellationToken cancel = default);

    /// <summary>Returns the names of all groups, sorted.</summary>
    Task<string[]> ListGroupsAsync(CancellationToken cancel = default);

    /// <summary>Returns a group's state, its consumers and their partitions.</summary>
    Task<GroupInfo> DescribeGroupAsync(
        string group, CancellationToken cancel = default);

    /// <summary>Returns a group's committed offsets, sorted by topic and partition.</summary>
    Task<GroupOffset[]> GetGroupOffsetsAsync(
        string group, CancellationToken cancel = default);

    /// <summary>Returns a queue group's job counts, sorted by topic and partition.</summary>
    Task<QueueInfo[]> DescribeQueueAsync(
        string group, CancellationToken cancel = default);

    /// <summary>
    /// Resets a group's committed offset, forward or backward. If the group has active consumers,
    /// this fails with <c>GroupNotEmpty</c> unless <c>force</c> is true, which removes them.
    /// A queue group must already consume the topic.
    /// </summary>
    Task SeekGroupAsync(
        string group,
        Partition partition,
        Position to,
        bool force = false,
        CancellationToken cancel = default);

    /// <summary>
    /// Changes queue group settings, such as <c>order</c> or <c>max.rate</c>. A null value resets a
    /// setting to its default. A change that would skip, fail or reorder jobs fails with
    /// <c>UNCONFIRMED_DATA_LOSS</c>.
    /// </summary>
    Task AlterQueueAsync(
        string group,
        IReadOnlyDictionary<string, string?> settings,
        CancellationToken cancel = default);

    /// <summary>
    /// Changes queue group settings. With <paramref name="allowDataLoss"/>, the change may skip,
    /// fail or reorder jobs.
    /// </summary>
    Task AlterQueueAsync(
        string group,
        bool allowDataLoss,
        IReadOnlyDictionary<string, string?> settings,
        CancellationToken cancel = default);

    /// <summary>
    /// Pauses delivery to all workers of a queue group. Workers can still ack or nack the jobs they
    /// have.
    /// </summary>
    Task PauseQueueAsync(string group, CancellationToken cancel = default);

    /// <summary>Resumes delivery for a paused queue group.</summary>
    Task ResumeQueueAsync(string group, CancellationToken cancel = default);

    /// <summary>Returns all settings of a queue group.</summary>
    Task<Dictionary<string, string>> GetQueueConfigAsync(
        string group, CancellationToken cancel = default);

    /// <summary>
    /// Deletes a group and its committed offsets. The group must have no active consumers.
    /// </summary>
    Task DeleteGroupAsync(string group, CancellationToken cancel = default);

    /// <summary>
    /// Creates a work queue, like <c>pulsectl queue create</c>: the topic, a queue group that has
    /// the topic's name by default, and the dead-letter topic <c>NAME.dead</c>, which keeps
    /// messages for 30 days. A job gets 10 attempts, with a backoff from 1 second to 1 hour. The
    /// topic's settings override these defaults. You can call this method at every startup. An
    /// existing topic gets a dead-letter topic if it has none. If a setting or count that you give
    /// differs from the topic's, the call fails with <c>TopicExists</c> and changes nothing.
    /// </summary>
    Task CreateQueueAsync(
        NewTopic topic, string? group = null, CancellationToken cancel = default);

    // The next five methods have bodies so that implementations written for 0.3 still compile.

    /// <summary>
    /// Works like <see cref="CreateQueueAsync"/>, and applies the given settings to an existing
    /// topic. That needs the <c>manage</c> permission if a setting differs. A different partition or
    /// replica count still fails.
    /// </summary>
    Task CreateOrUpdateQueueAsync(
        NewTopic topic, string? group = null, CancellationToken cancel = default) =>
        throw new NotSupportedException();

    /// <summary>
    /// Reports what has happened to the job at the position that a send returned. This may search
    /// the dead-letter topic, so do not use it to poll for a result. It needs release 0.4.
    /// </summary>
    Task<JobStatus> FindJobAsync(
        string group, Partition partition, long offset, CancellationToken cancel = default) =>
        throw new NotSupportedException();

    /// <summary>
    /// Looks up a job by its ID. The broker knows an ID while the job is scheduled, and for the
    /// topic's <c>dedup.window.ms</c> after that.
    /// </summary>
    Task<JobStatus> FindJobAsync(
        string group, string topic, string id, CancellationToken cancel = default) =>
        throw new NotSupportedException();

    /// <summary>
    /// Sends one message in a dead-letter topic back to the group in which it failed, exactly
    /// once. It returns false if the message has been replayed or discarded, unless <c>again</c> is
    /// true. It fails if neither its topic nor its group uses this topic, or if the group no
    /// longer consumes that topic. The broker must be at feature level 9.
    /// </summary>
    Task<bool> ReplayDeadLetterAsync(
        Partition partition, long offset, bool again = false, CancellationToken cancel = default) =>
        throw new NotSupportedException();

    /// <summary>
    /// Makes replays skip one message in a dead-letter topic. It returns false if the message has
    /// already been replayed or discarded. The broker must be at feature level 9.
    /// </summary>
    Task<bool> DiscardDeadLetterAsync(
        Partition partition, long offset, CancellationToken cancel = default) =>
        throw new NotSupportedException();

    /// <summary>
    /// Cancels the pending delayed messages that have any of these keys. One call accepts up to
    /// 1,000 keys.
    /// </summary>
    Task CancelByKeyAsync(
        string topic, IEnumerable<byte[]> keys, CancellationToken cancel = default);

    /// <summary>
    /// Cancels the pending delayed messages that have any of these IDs. One call accepts up to
    /// 1,000 IDs.
    /// </summary>
    Task CancelByIdAsync(
        string topic, IEnumerable<string> ids, CancellationToken cancel = default);

    /// <summary>
    /// Lists up to 1,000 delayed messages in delivery order. Pass null as the cursor for the first
    /// page, and the previous page's cursor after that. A limit of 0 does not require the
    /// <c>consume</c> permission.
    /// </summary>
    Task<Scheduled> DescribeScheduledAsync(
        string topic, int limit = 100, byte[]? cursor = null, CancellationToken cancel = default);

    /// <summary>
    /// Creates or replaces a cron schedule and returns its next delivery time. That time is kept if
    /// the expression and time zone are unchanged, so every instance of an application can call
    /// this at startup. The message can have a priority, but no ID, delay or TTL.
    /// </summary>
    Task<DateTimeOffset> SetScheduleAsync(
        Schedule schedule, ProducerRecord record, CancellationToken cancel = default);

    /// <summary>Deletes a cron schedule and returns whether it existed.</summary>
    Task<bool> DeleteScheduleAsync(
        string topic, string name, CancellationToken cancel = default);
}
