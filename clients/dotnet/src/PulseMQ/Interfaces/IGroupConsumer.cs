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
    /// If the handler throws, so does this call, and the message is redelivered.
    /// </summary>
    /// <remarks>
    /// With a <c>Concurrency</c> above 1, it works like <see cref="HandleBatchesAsync"/>. Otherwise,
    /// it works like a loop: a commit includes the running handler's message, and any error from a
    /// read ends this call. After a temporary error, the consumer leaves its group until you read
    /// again.
    /// </remarks>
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
    /// Calls the handler with up to <c>max</c> buffered messages of one partition, until the
    /// consumer is closed. Up to <c>Concurrency</c> partitions run at a time. If a handler throws,
    /// this call waits for the other handlers and throws, and the whole batch is redelivered.
    /// </summary>
    /// <remarks>
    /// Temporary errors, skipped offsets and deleted topics are only logged. A commit never includes
    /// a running batch. The handler's token is canceled with <c>cancel</c>, when the partition moves
    /// to another consumer, or when a close runs out of time.
    /// </remarks>
    Task HandleBatchesAsync(
        int max,
        Func<IReadOnlyList<ConsumerRecord>, CancellationToken, Task> handler,
        CancellationToken cancel = default) =>
        throw new NotSupportedException($"{GetType().Name} does not implement HandleBatchesAsync.");

    /// <summary>
    /// Marks this message and all earlier ones in its partition as processed, so the next commit
    /// includes them.
    /// </summary>
    void MarkProcessed(ConsumerRecord record);

    /// <summary>
    /// Commits every message returned so far, even after a close. It throws <c>StaleEpoch</c> if
    /// another consumer has taken over a partition of the last poll, or of a closed consumer.
    /// </summary>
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
    /// Waits for the running handlers or the loop's current message, then commits and leaves the
    /// group. At the timeout, it cancels the handlers' tokens. It throws if the commit fails. Do not
    /// await it from inside a handler or the loop.
    /// </summary>
    Task CloseAsync(TimeSpan timeout);
}
