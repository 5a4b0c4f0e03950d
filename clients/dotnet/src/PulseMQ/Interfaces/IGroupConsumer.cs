using System.Diagnostics.CodeAnalysis;

namespace PulseMQ;

/// <summary>
/// The interface of <see cref="GroupConsumer"/>, for dependency injection and mocks.
/// </summary>
[SuppressMessage("Naming", "CA1716", Justification = "The names match the released class.")]
public interface IGroupConsumer : IAsyncEnumerable<ConsumerRecord>, IAsyncDisposable, IDisposable
{
    /// <summary>Gets the group name.</summary>
    string Group { get; }

    /// <summary>Gets the partitions currently assigned to this consumer.</summary>
    IReadOnlyList<Partition> Assignment { get; }

    /// <summary>
    /// Waits for at least one message and returns up to <c>max</c>. The list is empty if the
    /// timeout expires. After a <see cref="PartitionException"/>, the other partitions are still
    /// being read. Any other <see cref="MqException"/> is permanent, unless it is <c>Temporary</c>.
    /// After a batch has outlasted the poll interval, polls return fewer messages.
    /// </summary>
    ValueTask<IReadOnlyList<ConsumerRecord>> PollAsync(
        int max, TimeSpan timeout, CancellationToken cancel = default);

    /// <summary>
    /// Calls the handler for each message, inside an activity that continues the sender's trace.
    /// If a temporary error ends this call, the consumer leaves its group until you read again.
    /// </summary>
    Task HandleAsync(
        Func<ConsumerRecord, CancellationToken, Task> handler, CancellationToken cancel = default);

    /// <summary>
    /// Calls the handler with each message's deserialized value. A message that cannot be
    /// deserialized throws a <see cref="DeserializationException"/> and is not committed.
    /// </summary>
    Task HandleAsync<T>(
        Func<T, ConsumerRecord, CancellationToken, Task> handler,
        CancellationToken cancel = default);

    /// <summary>
    /// Marks this message and all earlier ones in its partition as processed, so the next commit
    /// includes them.
    /// </summary>
    void MarkProcessed(ConsumerRecord record);

    /// <summary>Commits every message returned so far.</summary>
    /// <remarks>
    /// After a commit times out on an offline partition, later commits store the offsets of the
    /// healthy partitions and report the timeout without waiting again.
    /// </remarks>
    Task CommitAsync(CancellationToken cancel = default);

    /// <summary>Commits only the messages marked as processed.</summary>
    Task CommitMarkedAsync(CancellationToken cancel = default);

    /// <summary>
    /// Moves the read position of a partition. The committed offset never moves backward.
    /// </summary>
    Task SeekAsync(
        Partition partition, Position to, CancellationToken cancel = default);

    /// <summary>
    /// Stops returning messages from a partition until it is resumed or reassigned.
    /// </summary>
    void Pause(Partition partition);

    /// <summary>Resumes reading a paused partition.</summary>
    void Resume(Partition partition);

    /// <summary>
    /// Waits for the loop to finish its current message, then commits and leaves the group. It
    /// throws if the commit fails. Do not await it from inside the loop.
    /// </summary>
    Task CloseAsync(TimeSpan timeout);
}
