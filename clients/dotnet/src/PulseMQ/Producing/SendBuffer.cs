using System.Diagnostics;

namespace PulseMQ.Producing;

/// <summary>The records of a producer that have no result, within a bound.</summary>
internal sealed class SendBuffer(Cluster cluster, ProducerOptions options)
{
    // A record that has waited this long shows that its partition is stalled.
    private static readonly TimeSpan StallTime = TimeSpan.FromSeconds(1);

    private readonly Dictionary<string, TopicSender> topics = [];

    // Callers that wait for room, in order: their records must not overtake each other.
    private readonly LinkedList<(UnroutedRecord Send, TaskCompletionSource Taken)> blocked = new();
    private readonly HashSet<Partition> numbered = [];
    private readonly BlockPool pool = new(options.BufferBytes);
    private Task<InitProducerResponse>? producerId;
    private Task warnings = Task.CompletedTask;
    private (int Count, SendException? First) unreported;
    private long failures;
    private long bytes;
    private int count;
    private bool closing;

    public Cluster Cluster => cluster;
    public ProducerOptions Options => options;
    public Outages<Partition> Outages { get; } = new(cluster, "sending to");
    public Linger Linger => field ??= new(options.FixedLinger, () => Deadline.Now, () => count);
    public LingerTimer LingerTimer => field ??= new(cluster.Loop, Linger);
    public FailedSends.Tally Unreceived { get; } = new();
    public long Failures => Interlocked.Read(ref failures);
    public int Count => Volatile.Read(ref count);
    public long PooledBytes => pool.Bytes;
    public bool IsIdle => count == 0 && blocked.Count == 0 && warnings.IsCompleted;

    /// <summary>Null if the producer uses the default partitioner.</summary>
    public CustomPartitioner? Partitioner { get; } =
        options.Partitioner == Murmur2.Partition ? null : new(options.Partitioner);

    /// <summary>False if there is no room.</summary>
    public bool TryAdd(in UnroutedRecord send, in RecordBody body)
    {
        var record = send.Record;
        if (closing || cluster.Producers.Closed)
        {
            Report(record, new(send.Destination.Topic, MqException.Closed("producer")));
        }
        else if (blocked.Count == 0 && Fits(record))
        {
            // Only a backlog uses the pool, so that a quiet producer needs little memory.
            record.Encode(body, bytes >= BlockPool.BlockBytes ? pool : null);
            Admit(send, record.SentAt);
        }
        else
        {
            return false;
        }

        return true;
    }

    /// <summary>Ends when the record is taken or has failed.</summary>
    public async Task AddWhenRoom(UnroutedRecord send, RecordBody body, CancellationToken cancel)
    {
        var record = send.Record;
        record.Encode(body, null);
        var taken = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var place = blocked.AddLast((send, taken));
        await taken.Task.WaitAsync(cancel).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        lock (cluster.Loop.Gate)
        {
            if (place.List is not null)
            {
                Withdraw();
            }
        }

        void Withdraw()
        {
            blocked.Remove(place);
            record.Cancel(cancel);
            cancel.ThrowIfCancellationRequested();
        }
    }

    public void Release(PendingRecord record)
    {
        bytes -= record.BodySize;
        count--;
        record.Release(pool);
    }

    public void Fail(PendingRecord record, SendException failure)
    {
        Release(record);
        Report(record, failure);
    }

    public void AdmitBlocked()
    {
        while (blocked.First?.Value is var (send, taken) && Fits(send.Record))
        {
            blocked.RemoveFirst();
            Admit(send, Deadline.Now);
            taken.SetResult();
        }
    }

    /// <summary>Partitions share a producer id, but each is numbered only once under it.</summary>
    public async Task<Sequence> BeginSequence(Partition partition)
    {
        if (producerId is not { IsFaulted: false } || numbered.Contains(partition))
        {
            numbered.Clear();
            producerId = cluster.CallAny<InitProducerResponse>(new InitProducerRequest().Write);
        }

        numbered.Add(partition);
        var id = await producerId;
        return new(id.ProducerId, id.ProducerEpoch, 0);
    }

    public void Expire()
    {
        var late = $"the send timed out after {options.DeliveryTimeout}";
        FailWhere(IsDue, last => new(ErrorKind.Timeout, late, last), ErrorKind.BufferFull);
        AdmitBlocked();
        SuspendPoolWhileStalled();

        bool IsDue(PendingRecord record) => record.After(options.DeliveryTimeout).Passed;
    }

    public async Task Flush()
    {
        // The list is made first, because new records can arrive while batches are being built.
        PendingRecord[] open =
            [.. topics.Values.SelectMany(t => t.Open), .. blocked.Select(b => b.Send.Record)];
        Linger.Flush();
        await Finished(open);
        await Reported();
    }

    public async Task Close(Deadline deadline)
    {
        closing = true;
        try
        {
            await Flush().WaitAsync(deadline.Timeout);
        }
        catch (TimeoutException)
        {
            FailWhere(_ => true, _ => MqException.Closed("producer"), ErrorKind.Closed);
        }

        await Reported();
    }

    /// <summary>
    /// Waits for the records' results, newest first, because the older ones have usually finished
    /// by then. Task.WhenAll would queue a work item on the thread pool for every record.
    /// </summary>
    private static async Task Finished(PendingRecord[] records)
    {
        for (var i = records.Length - 1; i >= 0; i--)
        {
            // Awaiting the task itself would count as receiving its error.
            if (records[i].Task is { IsCompleted: false } result)
            {
                await Task.WhenAny(result).ConfigureAwait(false);
            }
        }
    }

    /// <summary>Fails a record. Records that fail together share one warning.</summary>
    private void Report(PendingRecord record, SendException failure)
    {
        Interlocked.Increment(ref failures);
        unreported = (unreported.Count + 1, unreported.First ?? failure);
        if (unreported.Count == 1)
        {
            warnings = warnings.ContinueWith(_ => Warn(), TaskScheduler.Default);
        }

        record.Fail(failure);
        if (options.ReportsFailures)
        {
            cluster.Producers.Failed.Add(Unreceived, record);
        }
    }

    private void Warn()
    {
        (int Count, SendException? First) failed;
        lock (cluster.Loop.Gate)
        {
            (failed, unreported) = (unreported, default);
        }

        cluster.Options.OnWarning($"sends failed (count: {failed.Count})", failed.First);
    }

    /// <summary>Waits for the warnings, but not for a callback that blocks.</summary>
    private async Task Reported()
    {
        // The time is counted in steps, so that a pause of this process uses up only one of them.
        const int Steps = 10;
        var pending = warnings;
        for (var step = 0; step < Steps && !pending.IsCompleted; step++)
        {
            await Task.WhenAny(pending, Task.Delay(Deadline.Grace / Steps));
        }
    }

    private void FailWhere(
        Func<PendingRecord, bool> due, Func<MqException?, MqException> failure, ErrorKind ifBlocked)
    {
        while (blocked.First?.Value is var ((record, destination), taken) && due(record))
        {
            blocked.RemoveFirst();
            Report(record, new(destination.Topic, new(ifBlocked, "the producer's buffer is full")));
            taken.SetResult();
        }

        foreach (var topic in topics.Values)
        {
            topic.FailWhere(due, failure);
        }
    }

    /// <summary>
    /// A stalled partition's records keep blocks in use after their neighbors have been sent. If
    /// that wastes much memory, all bodies move to arrays of their own until the stall ends.
    /// </summary>
    private void SuspendPoolWhileStalled()
    {
        if (!pool.Suspended && !pool.IsWasteful)
        {
            return;
        }

        var oldest = topics.Values.SelectMany(t => t.Oldest);
        pool.Suspended = oldest.Any(record => record.After(StallTime).Passed);
        if (pool.Suspended && pool.Bytes > 0)
        {
            foreach (var record in topics.Values.SelectMany(t => t.Open))
            {
                record.LeavePool(pool);
            }
        }
    }

    private bool Fits(PendingRecord record) =>
        count == 0
            || (count < options.BufferRecords && bytes + record.BodySize <= options.BufferBytes);

    private void Admit(in UnroutedRecord send, TimeSpan now)
    {
        var name = send.Destination.Topic;
        if (!topics.TryGetValue(name, out var topic))
        {
            topics[name] = topic = new(this, name);
        }

        bytes += send.Record.BodySize;
        if (count++ == 0)
        {
            cluster.Producers.Add(this);
        }

        topic.Add(send, now);
    }
}
