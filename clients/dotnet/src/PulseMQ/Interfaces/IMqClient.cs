namespace PulseMQ;

/// <summary>The interface of <see cref="MqClient"/>, for dependency injection and mocks.</summary>
public interface IMqClient : IAsyncDisposable, IDisposable
{
    /// <summary>Gets the admin API for topics and groups.</summary>
    IAdmin Admin { get; }

    /// <summary>Creates a producer that can send to any topic.</summary>
    IProducer CreateProducer(ProducerOptions? options = null);

    /// <summary>Creates a producer that sends objects to one topic.</summary>
    IProducer<T> CreateProducer<T>(string topic, ProducerOptions? options = null);

    /// <summary>Creates a consumer whose partitions the application assigns.</summary>
    IConsumer CreateConsumer(ConsumerOptions? options = null);

    /// <summary>Creates a consumer that joins a consumer group in the background.</summary>
    IGroupConsumer CreateGroupConsumer(
        string group, IEnumerable<string> topics, GroupOptions? options = null);

    /// <summary>Creates a worker that joins a queue group in the background.</summary>
    IQueueConsumer CreateQueueConsumer(
        string group, IEnumerable<string> topics, QueueOptions? options = null);

    /// <summary>
    /// Creates a requester that receives its replies on the given topic. Any number of requesters
    /// can share that topic.
    /// </summary>
    Task<IRequester> CreateRequesterAsync(
        string replyTopic, CancellationToken cancel = default);

    /// <summary>
    /// Runs a function once, and atomically commits the messages that it sends and the jobs and
    /// messages that it acknowledges.
    /// </summary>
    /// <remarks>
    /// If the function throws, the transaction aborts and the exception is rethrown. Cancellation
    /// before the commit also aborts it. Any other abort throws
    /// <see cref="MqTransactionAbortedException"/>, and an interrupted commit throws
    /// <see cref="MqOutcomeUnknownException"/>. The timeout starts when the first write reaches a
    /// broker, and defaults to 10 seconds.
    /// </remarks>
    Task TransactAsync(
        Func<IMqTransaction, Task> work,
        TimeSpan? timeout = null,
        CancellationToken cancel = default) =>
        throw new NotSupportedException($"{GetType().Name} does not implement TransactAsync.");

    /// <summary>
    /// Reads a message's value, using the client's serializer. It throws a
    /// <see cref="DeserializationException"/> if the value is null or does not match the type.
    /// </summary>
    T Decode<T>(ConsumerRecord record);

    /// <summary>
    /// Closes the client's producers and consumers, and then its connections. It does not wait for
    /// running handlers; close a consumer first if you need that. It reports its producers' failed
    /// sends as <see cref="IProducer.FlushAsync"/> does.
    /// </summary>
    Task CloseAsync(TimeSpan timeout);
}
