namespace PulseMQ;

/// <summary>
/// A consumer that reads the partitions you assign to it and does not commit offsets. It is
/// thread-safe.
/// </summary>
public sealed class Consumer : IConsumer
{
    private readonly Cluster cluster;
    private readonly Fetcher fetcher;
    private bool closed;

    // Makes polls fail after a wrong password has stopped the partitions, until they restart.
    private MqException? rejected;

    internal Consumer(Cluster cluster, ConsumerOptions options)
    {
        this.cluster = cluster;
        fetcher = new(cluster, options);
        cluster.Register(this, _ => DisposeAsync().AsTask());
    }

    /// <summary>Whether a wrong password only stops partitions, which the caller restarts.</summary>
    internal bool SurvivesOutdatedPassword { get; set; }

    private Fetcher Open => closed ? throw MqException.Closed("consumer") : fetcher;

    /// <inheritdoc/>
    public async Task AssignAsync(string topic, Position from, CancellationToken cancel = default)
    {
        var all = await new Admin(cluster).GetPartitionsAsync(topic, cancel).ConfigureAwait(false);
        await Task.WhenAll(all.Select(p => AssignAsync(p, from, cancel))).ConfigureAwait(false);
    }

    /// <inheritdoc/>
    public async Task AssignAsync(
        Partition partition, Position from, CancellationToken cancel = default)
    {
        var place = await cluster.Pin(partition, from, cancel).ConfigureAwait(false);
        lock (cluster.Loop.Gate)
        {
            fetcher.Outages.ReportAgain(partition);
            Open.Add(new(partition, Guid.Empty, place));
            rejected = null;
        }
    }

    /// <inheritdoc/>
    public async Task SeekAsync(
        Partition partition, Position to, CancellationToken cancel = default)
    {
        var place = await cluster.Pin(partition, to, cancel).ConfigureAwait(false);
        lock (cluster.Loop.Gate)
        {
            Open.Seek(partition, place);
            rejected = null;
        }
    }

    /// <inheritdoc/>
    public void Unassign(Partition partition)
    {
        lock (cluster.Loop.Gate)
        {
            fetcher.Remove(partition);
        }
    }

    /// <inheritdoc/>
    public void Pause(Partition partition)
    {
        lock (cluster.Loop.Gate)
        {
            Open.Pause(partition, true);
        }
    }

    /// <inheritdoc/>
    public void Resume(Partition partition)
    {
        lock (cluster.Loop.Gate)
        {
            Open.Pause(partition, false);
        }
    }

    /// <inheritdoc/>
    public async ValueTask<IReadOnlyList<ConsumerRecord>> PollAsync(
        int max, TimeSpan timeout, CancellationToken cancel = default)
    {
        Require.Positive(max, nameof(max));
        List<ConsumerRecord> records = [];
        await fetcher.Changed.Until(() => Take(records, max), Deadline.After(timeout), cancel)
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

    /// <summary>Works like <see cref="DisposeAsync"/>, but blocks.</summary>
    public void Dispose() => DisposeAsync().AsTask().GetAwaiter().GetResult();

    private bool Take(List<ConsumerRecord> records, int max)
    {
        if (rejected is null || closed)
        {
            try
            {
                return Open.Take(records, max);
            }
            catch (PartitionException e) when (e.PasswordOutdated && !SurvivesOutdatedPassword)
            {
                rejected = e;
                fetcher.Changed.Pulse();
            }
        }

        throw new MqException("cannot poll", rejected);
    }
}
