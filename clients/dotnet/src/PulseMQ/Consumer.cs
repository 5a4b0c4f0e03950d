namespace PulseMQ;

/// <summary>
/// A consumer that reads the partitions you assign to it and does not commit offsets. It is
/// thread-safe.
/// </summary>
public sealed class Consumer : IAsyncEnumerable<ConsumerRecord>, IAsyncDisposable
{
    private readonly Cluster cluster;
    private readonly Fetcher fetcher;
    private bool closed;

    internal Consumer(Cluster cluster, ConsumerOptions options)
    {
        this.cluster = cluster;
        fetcher = new(cluster, options);
        cluster.Register(this, _ => DisposeAsync().AsTask());
    }

    private Fetcher Open => closed ? throw MqException.Closed("consumer") : fetcher;

    /// <summary>Assigns all current partitions of a topic to this consumer.</summary>
    public async Task AssignAsync(string topic, Position from, CancellationToken cancel = default)
    {
        var all = await new Admin(cluster).GetPartitionsAsync(topic, cancel).ConfigureAwait(false);
        await Task.WhenAll(all.Select(p => AssignAsync(p, from, cancel))).ConfigureAwait(false);
    }

    /// <summary>Adds a partition to the assignment.</summary>
    public async Task AssignAsync(
        Partition partition, Position from, CancellationToken cancel = default)
    {
        var place = await cluster.Pin(partition, from, cancel).ConfigureAwait(false);
        lock (cluster.Loop.Gate)
        {
            Open.Add(new(partition, Guid.Empty, place));
        }
    }

    /// <summary>
    /// Moves the read position of a partition and discards its prefetched messages.
    /// </summary>
    public async Task SeekAsync(
        Partition partition, Position to, CancellationToken cancel = default)
    {
        var place = await cluster.Pin(partition, to, cancel).ConfigureAwait(false);
        lock (cluster.Loop.Gate)
        {
            Open.Seek(partition, place);
        }
    }

    /// <summary>Removes a partition from the assignment.</summary>
    public void Unassign(Partition partition)
    {
        lock (cluster.Loop.Gate)
        {
            fetcher.Remove(partition);
        }
    }

    /// <summary>Stops returning messages from a partition until it is resumed.</summary>
    public void Pause(Partition partition)
    {
        lock (cluster.Loop.Gate)
        {
            Open.Pause(partition, true);
        }
    }

    /// <summary>Resumes reading a paused partition.</summary>
    public void Resume(Partition partition)
    {
        lock (cluster.Loop.Gate)
        {
            Open.Pause(partition, false);
        }
    }

    /// <summary>
    /// Waits for at least one message and returns up to <c>max</c>. The list is empty if the
    /// timeout expires. After a <see cref="PartitionException"/>, the other partitions are still
    /// being read.
    /// </summary>
    public async ValueTask<IReadOnlyList<ConsumerRecord>> PollAsync(
        int max, TimeSpan timeout, CancellationToken cancel = default)
    {
        Require.Positive(max, nameof(max));
        List<ConsumerRecord> records = [];
        await fetcher.Changed.Until(() => Open.Take(records, max), Deadline.After(timeout), cancel)
            .ConfigureAwait(false);
        records.ForEach(record => Telemetry.Received(cluster, record, null));
        return records;
    }

    /// <summary>Yields each message as it arrives, until the consumer is closed.</summary>
    public async IAsyncEnumerator<ConsumerRecord> GetAsyncEnumerator(
        CancellationToken cancellationToken = default)
    {
        Polling.Poll<ConsumerRecord> poll = PollAsync;
        while (await Polling.Next(poll, cancellationToken).ConfigureAwait(false) is { } record)
        {
            yield return record;
        }
    }

    /// <summary>Closes the consumer immediately.</summary>
    public ValueTask DisposeAsync()
    {
        lock (cluster.Loop.Gate)
        {
            closed = true;
            fetcher.Close();
            cluster.Unregister(this);
        }

        return default;
    }
}
