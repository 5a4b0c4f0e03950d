namespace PulseMQ;

/// <summary>Reads the partitions that it is given, and keeps no offsets. Thread-safe.</summary>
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

    /// <summary>Reads all partitions that the topic has now.</summary>
    public async Task AssignAsync(string topic, Position from, CancellationToken cancel = default)
    {
        var all = await new Admin(cluster).GetPartitionsAsync(topic, cancel).ConfigureAwait(false);
        await Task.WhenAll(all.Select(p => AssignAsync(p, from, cancel))).ConfigureAwait(false);
    }

    /// <summary>Reads this partition too.</summary>
    public async Task AssignAsync(
        Partition partition, Position from, CancellationToken cancel = default)
    {
        var place = await cluster.Pin(partition, from, cancel).ConfigureAwait(false);
        lock (cluster.Loop.Gate)
        {
            Open.Add(new(partition, Guid.Empty, place));
        }
    }

    /// <summary>Goes on elsewhere; nothing that was read ahead is returned.</summary>
    public async Task SeekAsync(
        Partition partition, Position to, CancellationToken cancel = default)
    {
        var place = await cluster.Pin(partition, to, cancel).ConfigureAwait(false);
        lock (cluster.Loop.Gate)
        {
            Open.Seek(partition, place);
        }
    }

    /// <summary>Reads a partition no more.</summary>
    public void Unassign(Partition partition)
    {
        lock (cluster.Loop.Gate)
        {
            fetcher.Remove(partition);
        }
    }

    /// <summary>Returns nothing of a partition until it is resumed.</summary>
    public void Pause(Partition partition)
    {
        lock (cluster.Loop.Gate)
        {
            Open.Pause(partition, true);
        }
    }

    /// <summary>Goes on where the partition was paused.</summary>
    public void Resume(Partition partition)
    {
        lock (cluster.Loop.Gate)
        {
            Open.Pause(partition, false);
        }
    }

    /// <summary>
    /// Waits for at least one record and returns up to max; none when the time has run out. After a
    /// PartitionException the other partitions go on.
    /// </summary>
    public async ValueTask<IReadOnlyList<ConsumerRecord>> PollAsync(
        int max, TimeSpan timeout, CancellationToken cancel = default)
    {
        Require.Positive(max, nameof(max));
        List<ConsumerRecord> records = [];
        await fetcher.Changed.Until(() => Open.Take(records, max), Deadline.After(timeout), cancel)
            .ConfigureAwait(false);
        records.ForEach(record => Telemetry.Received(cluster.Options, record, null));
        return records;
    }

    /// <summary>Waits for one record after the other, until the consumer is closed.</summary>
    public async IAsyncEnumerator<ConsumerRecord> GetAsyncEnumerator(
        CancellationToken cancellationToken = default)
    {
        Polling.Poll<ConsumerRecord> poll = PollAsync;
        while (await Polling.Next(poll, cancellationToken).ConfigureAwait(false) is { } record)
        {
            yield return record;
        }
    }

    /// <summary>Closes at once.</summary>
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
