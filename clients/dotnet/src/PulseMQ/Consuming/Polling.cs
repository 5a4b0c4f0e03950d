namespace PulseMQ.Consuming;

/// <summary>What the three consumers do to be enumerable.</summary>
internal static class Polling
{
    public delegate ValueTask<IReadOnlyList<T>> Poll<T>(
        int max, TimeSpan timeout, CancellationToken cancel);

    /// <summary>Waits for one item; null once the consumer is closed.</summary>
    public static async ValueTask<T?> Next<T>(Poll<T> poll, CancellationToken cancel)
        where T : class
        {
        try
        {
            return (await poll(1, Timeout.InfiniteTimeSpan, cancel).ConfigureAwait(false))[0];
        }
        catch (MqException e) when (e.Kind == ErrorKind.Closed)
        {
            return null;
        }
    }
}
