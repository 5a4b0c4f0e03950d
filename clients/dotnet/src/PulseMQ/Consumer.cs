namespace PulseMQ;

/// <summary>
/// A consumer that reads the partitions you assign to it and does not commit offsets. It is
/// thread-safe.
/// </summary>
public sealed class Consumer : IConsumer
{
    private readonly Cluster cluster;
    private readonly Fetcher fetcher;

    // The topics that are assigned as a whole, and how many partitions each is known to have.
    private readonly Dictionary<string, int> followed = [];
    private bool following;
    private bool closed;

    // The wrong password that has ended the consumer.
    private MqException? rejected;

    internal Consumer(Cluster cluster, ConsumerOptions options)
    {
        this.cluster = cluster;
        fetcher = new(cluster, options);
        cluster.Register(this, _ => DisposeAsync().AsTask());
    }

    /// <summary>Whether a wrong password only stops partitions, which the caller restarts.</summary>
    internal bool SurvivesOutdatedPassword { get; set; }

    /// <summary>How often the consumer looks for new partitions. Only tests set it.</summary>
    internal TimeSpan MetadataAge { get; set; } = TimeSpan.FromMinutes(1);

    private Fetcher Open =>
        closed ? throw MqException.Closed("consumer")
        : rejected is not null ? throw new MqException("the consumer has ended", rejected)
        : fetcher;

    /// <inheritdoc/>
    public async Task AssignAsync(string topic, Position from, CancellationToken cancel = default)
    {
        var all = await new Admin(cluster).GetPartitionsAsync(topic, cancel).ConfigureAwait(false);
        await Task.WhenAll(all.Select(p => AssignAsync(p, from, cancel))).ConfigureAwait(false);
        lock (cluster.Loop.Gate)
        {
            followed[topic] = all.Length;
            if (!following)
            {
                following = true;
                cluster.Loop.Start(FollowTopics);
            }
        }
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
        }
    }

    /// <inheritdoc/>
    public void Unassign(Partition partition)
    {
        lock (cluster.Loop.Gate)
        {
            followed.Remove(partition.Topic);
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
        try
        {
            return Open.Take(records, max);
        }
        catch (PartitionException e) when (e.PasswordOutdated && !SurvivesOutdatedPassword)
        {
            rejected = e;
            fetcher.Close();
            throw new MqException("the consumer has ended", e);
        }
    }

    private async Task FollowTopics()
    {
        while (!closed && rejected is null)
        {
            await Task.WhenAll(followed.Keys.ToList().Select(AddNewPartitions).Append(Task.Delay(MetadataAge)));
        }
    }

    private async Task AddNewPartitions(string topic)
    {
        try
        {
            var count = (await cluster.Metadata.Refresh(topic)).Leaders.Length;
            while (followed.TryGetValue(topic, out var number) && number < count)
            {
                followed[topic]++;
                if (!Open.Has(new(topic, number)))
                {
                    // All messages of a new partition are new, so it is read from its beginning.
                    Open.Add(new(new(topic, number), Guid.Empty, Place.Unknown));
                }
            }
        }
        catch (MqException)
        {
            // The readers of the topic's other partitions report the error.
        }
    }
}
