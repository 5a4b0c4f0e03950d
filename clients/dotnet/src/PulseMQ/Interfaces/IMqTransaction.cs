namespace PulseMQ;

/// <summary>
/// The messages and acknowledgments of one transaction. It is thread-safe, and valid only until the
/// function passed to <see cref="IMqClient.TransactAsync"/> completes. If a call fails, the
/// transaction aborts even if the function catches the exception.
/// </summary>
public interface IMqTransaction
{
    /// <summary>
    /// Adds a message, which cannot have a delay, a delivery time or a custom partitioner. Messages are
    /// buffered until the function completes. If a batch fills up (256 KiB), the buffered messages are
    /// written first, and consumers of their partitions then wait for the transaction to end.
    /// </summary>
    Task SendAsync(ProducerRecord record);

    /// <summary>
    /// Adds a message with a string, bytes, or an object that the client's serializer encodes.
    /// </summary>
    Task SendAsync<T>(string topic, T value, string? key = null);

    /// <summary>
    /// Acknowledges a job if the transaction commits. After an abort, the job is unsettled, and the
    /// worker's loop nacks it unless you choose another outcome. A nack, reject, release or snooze of
    /// the job aborts the transaction.
    /// </summary>
    void Ack(QueueMessage job);

    /// <summary>
    /// Acks a message if the transaction commits. Pass the consumer that returned the message. The
    /// transaction aborts if an earlier message of the partition is not acked. After an abort, the next
    /// poll returns to the first unfinished message, so discard the messages that you still have.
    /// Process each partition in order, with one transaction at a time.
    /// </summary>
    void Ack(IGroupConsumer consumer, ConsumerRecord record);
}
