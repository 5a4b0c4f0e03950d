using System.Diagnostics.CodeAnalysis;

namespace PulseMQ;

/// <summary>The interface of <see cref="Producer"/>, for dependency injection and mocks.</summary>
public interface IProducer : IAsyncDisposable, IDisposable
{
    /// <summary>Sends a UTF-8 string and waits until it is stored.</summary>
    Task<SendResult> SendAsync(
        string topic, string value, string? key = null, CancellationToken cancel = default);

    /// <summary>
    /// Sends a message and waits until it is stored. Canceling does not recall a message that is
    /// already buffered.
    /// </summary>
    Task<SendResult> SendAsync(
        ProducerRecord record, CancellationToken cancel = default);

    /// <summary>
    /// Buffers a message, waiting only if the buffer is full, and returns a task for its result.
    /// </summary>
    ValueTask<Task<SendResult>> SubmitAsync(
        ProducerRecord record, CancellationToken cancel = default);

    /// <summary>
    /// Buffers a message without waiting. It returns false if the buffer is full.
    /// </summary>
    bool TrySend(ProducerRecord record, [NotNullWhen(true)] out Task<SendResult>? result);

    /// <summary>
    /// Waits until every message sent so far has succeeded or failed. If a send has failed and
    /// nobody has received the error from its task, this throws <see cref="SendsFailedException"/>.
    /// Each failure is reported once.
    /// </summary>
    Task FlushAsync(CancellationToken cancel = default);

    /// <summary>
    /// Stops accepting messages and sends the buffered ones. Messages that are still unacknowledged
    /// after the timeout fail. It reports failed sends as <see cref="FlushAsync"/> does.
    /// </summary>
    Task CloseAsync(TimeSpan timeout);
}
