namespace PulseMQ;

/// <summary>
/// The interface of <see cref="Producer{T}"/>, for dependency injection and mocks.
/// </summary>
public interface IProducer<T> : IAsyncDisposable, IDisposable
{
    /// <summary>
    /// Sends an object and waits until it is stored. To set a delay, an ID or headers, pass
    /// <c>configure</c>, such as <c>record => record with { Id = "order-7" }</c>.
    /// </summary>
    Task<SendResult> SendAsync(
        T value,
        string? key = null,
        Func<ProducerRecord, ProducerRecord>? configure = null,
        CancellationToken cancel = default);

    /// <inheritdoc cref="IProducer.FlushAsync"/>
    Task FlushAsync(CancellationToken cancel = default);
}
