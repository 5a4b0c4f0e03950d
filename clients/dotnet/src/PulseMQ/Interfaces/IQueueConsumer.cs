using System.Diagnostics.CodeAnalysis;

namespace PulseMQ;

/// <summary>
/// The interface of <see cref="QueueConsumer"/>, for dependency injection and mocks.
/// </summary>
[SuppressMessage("Naming", "CA1716", Justification = "The names match the released class.")]
public interface IQueueConsumer : IAsyncEnumerable<QueueMessage>, IAsyncDisposable, IDisposable
{
    /// <summary>Gets the group name.</summary>
    string Group { get; }

    /// <summary>
    /// Waits for at least one job and returns up to <c>max</c>. The list is empty if the timeout
    /// expires. The caller must ack, nack, reject or release each job. After a
    /// <see cref="PartitionException"/>, the other partitions are still being read.
    /// </summary>
    ValueTask<IReadOnlyList<QueueMessage>> PollAsync(
        int max, TimeSpan timeout, CancellationToken cancel = default);

    /// <summary>
    /// Runs up to <c>Concurrency</c> handlers at a time until the consumer is closed. A job is
    /// acked when the handler returns and nacked when it throws, unless the handler already chose
    /// an outcome. A job whose handler is canceled through the token is released without counting
    /// an attempt. To let running jobs finish instead, close the consumer. A handler's token is
    /// also canceled when its job's lease is lost, or when a close stops waiting for it.
    /// </summary>
    /// <remarks>
    /// The ack waits for the handler's sends. The job is nacked if one fails, unless the handler has
    /// awaited it and caught the error. Temporary errors are only logged. Any other error ends this
    /// call and the worker. The call returns only after its handlers have.
    /// </remarks>
    Task HandleAsync(
        Func<QueueMessage, CancellationToken, Task> handler, CancellationToken cancel = default);

    /// <summary>
    /// Runs handlers that also receive each job's deserialized value. A job that cannot be
    /// deserialized is nacked. If its group has no dead-letter topic, it is snoozed on its last
    /// attempt instead, so that it is never skipped.
    /// </summary>
    Task HandleAsync<T>(
        Func<T, QueueMessage, CancellationToken, Task> handler,
        CancellationToken cancel = default);

    /// <summary>
    /// Replies to requests until the consumer is closed. A request is acked once its reply is
    /// stored, and rejected unless its reply topic is one of <c>replyTopics</c>. The handler's
    /// token is canceled at the request's deadline. The message of an exception is sent to the
    /// requester. If the handler nacks, snoozes or otherwise settles the job, no reply is sent.
    /// </summary>
    Task RespondAsync<TReply>(
        IEnumerable<string> replyTopics,
        Func<QueueMessage, CancellationToken, Task<TReply>> handler,
        CancellationToken cancel = default);

    /// <summary>Stops leasing jobs and releases the prefetched ones.</summary>
    void Pause();

    /// <summary>Resumes leasing jobs.</summary>
    void Resume();

    /// <summary>
    /// Releases the prefetched jobs, waits for the running ones, and leaves the group. A job that
    /// is still in a handler or loop at the timeout is released without counting an attempt. For
    /// an unsettled job from <see cref="PollAsync"/>, the attempt counts. A handler that closes
    /// its own worker must not await the result.
    /// </summary>
    Task CloseAsync(TimeSpan timeout);
}
