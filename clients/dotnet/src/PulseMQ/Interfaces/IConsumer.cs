using System.Diagnostics.CodeAnalysis;

namespace PulseMQ;

/// <summary>The interface of <see cref="Consumer"/>, for dependency injection and mocks.</summary>
[SuppressMessage("Naming", "CA1716", Justification = "The names match the released class.")]
public interface IConsumer : IAsyncEnumerable<ConsumerRecord>, IAsyncDisposable, IDisposable
{
    /// <summary>
    /// Assigns all partitions of a topic to this consumer. Partitions that are added later are found
    /// within a minute and read from their beginning, unless you have unassigned any of the topic's.
    /// </summary>
    Task AssignAsync(string topic, Position from, CancellationToken cancel = default);

    /// <summary>Adds a partition to the assignment.</summary>
    Task AssignAsync(
        Partition partition, Position from, CancellationToken cancel = default);

    /// <summary>
    /// Moves the read position of a partition and discards its prefetched messages.
    /// </summary>
    Task SeekAsync(
        Partition partition, Position to, CancellationToken cancel = default);

    /// <summary>Removes a partition from the assignment.</summary>
    void Unassign(Partition partition);

    /// <summary>Stops returning messages from a partition until it is resumed.</summary>
    void Pause(Partition partition);

    /// <summary>Resumes reading a paused partition.</summary>
    void Resume(Partition partition);

    /// <summary>
    /// Waits for at least one message and returns up to <c>max</c>. The list is empty if the
    /// timeout expires. After a <see cref="PartitionException"/>, the other partitions are still
    /// being read. If the password is permanently wrong, every poll throws until you assign or
    /// seek.
    /// </summary>
    ValueTask<IReadOnlyList<ConsumerRecord>> PollAsync(
        int max, TimeSpan timeout, CancellationToken cancel = default);
}
