namespace PulseMQ;

/// <summary>The interface of <see cref="Requester"/>, for dependency injection and mocks.</summary>
public interface IRequester : IAsyncDisposable, IDisposable
{
    /// <summary>Sends an object and reads the reply, using the client's serializer.</summary>
    Task<TReply> RequestAsync<TReply>(
        string topic, object? payload, TimeSpan timeout, CancellationToken cancel = default);

    /// <summary>
    /// Sends a request and returns the first reply. The timeout replaces the message's TTL, so that
    /// no responder starts on an abandoned request. It throws <see cref="ReplyException"/> if the
    /// responder failed. After a <c>Timeout</c> error, the request may still have been processed.
    /// </summary>
    Task<ConsumerRecord> RequestAsync(
        ProducerRecord record, TimeSpan timeout, CancellationToken cancel = default);
}
