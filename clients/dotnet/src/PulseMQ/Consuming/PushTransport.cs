namespace PulseMQ.Consuming;

/// <summary>
/// Reads with SUBSCRIBE. Each leader has one subscription, and they share the credit equally.
/// </summary>
internal class PushTransport(Loop loop, Fetcher fetcher) : ITransport
{
    private readonly Dictionary<Connection, Subscription> subscriptions = [];

    public Fetcher Fetcher => fetcher;

    public bool NeedsRoom => fetcher.Room <= 0;

    /// <summary>
    /// The credit of all subscriptions together. It is half of the free space, because a small push
    /// uses much more memory than credit.
    /// </summary>
    protected virtual long Credit => (fetcher.Room + 1) / 2;

    public Task Read(Cursor cursor, Connection leader)
    {
        if (!cursor.IsReading)
        {
            return Task.CompletedTask;
        }

        if (!subscriptions.TryGetValue(leader, out var subscription))
        {
            subscriptions[leader] = subscription = new(loop, leader, this);
        }

        return subscription.Add(cursor);
    }

    public void Halt(Cursor cursor)
    {
        foreach (var subscription in subscriptions.Values)
        {
            subscription.Remove(cursor);
        }
    }

    public void Refill(Cursor cursor) => Grant();

    public void Close() => subscriptions.Values.ToList().ForEach(each => each.Close(null));

    public void Closed(Connection leader) => subscriptions.Remove(leader);

    public void Grant()
    {
        foreach (var subscription in subscriptions.Values)
        {
            subscription.Grant((Credit + subscriptions.Count - 1) / subscriptions.Count);
        }
    }

    /// <summary>
    /// Called when the broker has added a partition. Its first read can still fail, so the backoff
    /// continues until a push arrives.
    /// </summary>
    public virtual void Joined(Cursor cursor)
    {
    }

    /// <summary>Returns whether a partition stays subscribed after a push of this size.</summary>
    public virtual bool Keeps(Cursor cursor, int bytes) => !cursor.Paused;
}
