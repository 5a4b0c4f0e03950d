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
    /// If processing takes over a quarter of the poll interval, later polls return fewer messages.
    /// </summary>
    /// <remarks>
    /// Ack the messages before the next poll. Otherwise it throws <see cref="ErrorKind.Unfinished"/>,
    /// and they are redelivered. Without <c>AutoMark</c>, you have the poll interval to ack them.
    /// If that error repeats and nothing is acked in between, the next poll waits for up to a second.
    /// </remarks>
    ValueTask<IReadOnlyList<ConsumerRecord>> PollAsync(
        int max, TimeSpan timeout, CancellationToken cancel = default);

    /// <summary>
    /// Calls the handler for each message, inside an activity that continues the sender's trace.
    /// If the handler throws, so does this call, and the message is redelivered.
    /// </summary>
    /// <remarks>In all other ways, it works like <see cref="HandleBatchesAsync"/>.</remarks>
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
    /// A call succeeds once the messages that it has sent are stored. A failed send counts as the
    /// handler's exception, unless the handler has awaited it and caught the error. A send that is
    /// canceled before it is buffered always fails the call, because .NET doesn't tell whether a
    /// canceled task was awaited. So does a failed send whose error came from <c>Wait</c> or <c>Result</c>.
    /// An error that <c>await</c> throws inside an async method counts as caught, so await that method too.
    /// Batches shrink if they take over a quarter of the poll interval.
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
    /// Finishes one message. The group commits each partition up to its first unacked message, so acks
    /// can come in any order and from any thread. An ack does no I/O. It does nothing if the message
    /// is already acked, or if its partition has since been revoked, rewound or truncated.
    /// </summary>
    void Ack(ConsumerRecord record);

    /// <summary>Acks each of the messages, which can come from several partitions.</summary>
    void Ack(IEnumerable<ConsumerRecord> records);

    /// <summary>
    /// Acks one message, even if its transaction has aborted. Call it before the next poll to skip
    /// such a message. In manual mode, it also covers the partition's earlier successful handler calls.
    /// </summary>
    void MarkProcessed(ConsumerRecord record);

    /// <summary>
    /// Acks the last poll or loop iteration and commits, even after a close. It throws
    /// <see cref="ErrorKind.Unfinished"/> if an earlier message is not acked, and <c>StaleEpoch</c> if
    /// another consumer has taken over a partition of the last poll, or of a closed consumer. In a
    /// rebalance callback, it acks nothing. A handler must first ack its own messages.
    /// </summary>
    /// <remarks>
    /// It first waits for the sends of handlers that have returned. If a loop has exited without acking
    /// its message, it stores the finished messages and then throws <see cref="ErrorKind.Unfinished"/> once.
    /// After a commit times out on an offline partition, later commits store the offsets of the
    /// healthy partitions and report the timeout without waiting again.
    /// </remarks>
    Task CommitAsync(CancellationToken cancel = default);

    /// <summary>Commits the messages that are already acked.</summary>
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
