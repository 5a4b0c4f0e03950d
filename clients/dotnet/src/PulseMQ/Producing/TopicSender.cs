namespace PulseMQ.Producing;

/// <summary>Looks a topic up, and shares its records out among its partitions.</summary>
internal sealed class TopicSender(SendBuffer buffer, string name)
{
    private readonly Queue<UnroutedRecord> unrouted = new();
    private readonly Dictionary<int, PartitionSender> partitions = [];
    private MqException? lastFailure;

    // Whether records are waiting for metadata or for a custom partitioner.
    private bool lookingUp;

    // Records without a key stay with one partition for a batch, so that batches are large.
    private int sticky = Random.Shared.Next(1 << 16);

    public IEnumerable<PendingRecord> Open =>
        partitions.Values.SelectMany(sender => sender.Open)
            .Concat(unrouted.Select(each => each.Record));

    /// <summary>The oldest record of each partition, and the oldest unrouted one.</summary>
    public IEnumerable<PendingRecord> Oldest =>
        partitions.Values.SelectMany(sender => sender.Open.Take(1))
            .Concat(unrouted.Take(1).Select(each => each.Record));

    public void Add(in UnroutedRecord send, TimeSpan now)
    {
        if (!lookingUp
            && !NeedsCustomPartitioner(send)
            && buffer.Cluster.Metadata.Recent(name, now) is { } topic
            && topic.Has(send.Destination.Partition ?? 0))
        {
            Route(send, topic, null);
            return;
        }

        unrouted.Enqueue(send);
        if (!lookingUp)
        {
            lookingUp = true;
            buffer.Cluster.Loop.Start(LookUp);
        }
    }

    public void FailWhere(Func<PendingRecord, bool> due, Func<MqException?, MqException> failure)
    {
        while (unrouted.TryPeek(out var first) && due(first.Record))
        {
            buffer.Fail(unrouted.Dequeue().Record, new(name, failure(lastFailure)));
        }

        foreach (var sender in partitions.Values)
        {
            sender.FailWhere(due, failure);
        }
    }

    private async Task LookUp()
    {
        var backoff = Backoff.Retry();
        while (unrouted.Count > 0)
        {
            try
            {
                var metadata = buffer.Cluster.Metadata;
                var topic =
                    metadata.Recent(name, Deadline.Now) is { } known
                    && unrouted.All(each => known.Has(each.Destination.Partition ?? 0))
                        ? known
                        : await metadata.Refresh(name);
                await RouteWaiting(topic);
            }
            catch (MqException e) when (e.Retriable)
            {
                lastFailure = e;
                await Task.Delay(backoff.Next(e));
            }
            catch (MqException e)
            {
                while (unrouted.TryDequeue(out var send))
                {
                    buffer.Fail(send.Record, new(name, e));
                }
            }
        }

        lookingUp = false;
    }

    private bool NeedsCustomPartitioner(UnroutedRecord send) =>
        send.Destination is { Partition: null, Key: not null } && buffer.Partitioner is not null;

    /// <summary>
    /// Routes the records that are waiting now. They stay in the queue while a custom partitioner
    /// runs, so they can still time out.
    /// </summary>
    private async Task RouteWaiting(Topic topic)
    {
        UnroutedRecord[] records = [.. unrouted];
        var keyed = Array.FindAll(records, NeedsCustomPartitioner);
        var choices = keyed.Length == 0
            ? []
            : await buffer.Partitioner!.Choose(keyed, topic.Leaders.Length);
        foreach (var (record, _) in records)
        {
            if (unrouted.TryPeek(out var first) && first.Record == record)
            {
                Route(unrouted.Dequeue(), topic, choices.GetValueOrDefault(record));
            }
        }
    }

    private void Route(in UnroutedRecord send, Topic topic, CustomPartitioner.Choice? choice)
    {
        var (record, (_, partition, key)) = send;
        if (choice?.Failure is { } e)
        {
            buffer.Fail(record, new(name, new(ErrorKind.Callback, "the partitioner failed", e)));
            return;
        }

        var chosen = partition ?? choice?.Partition ?? Choose(key, topic.Leaders.Length);
        if (!topic.Has(chosen))
        {
            buffer.Fail(record, new(name, topic.Lacks(chosen)));
            return;
        }

        if (!partitions.TryGetValue(chosen, out var sender))
        {
            partitions[chosen] = sender = new(buffer, new(name, chosen));
        }

        sender.Add(record);
    }

    private int Choose(byte[]? key, int count)
    {
        if (key is not null)
        {
            return Murmur2.Partition(key, count);
        }

        var stays = partitions.TryGetValue(sticky, out var sender) && sender.IsGathering;
        return sticky = (stays ? sticky : sticky + 1) % count;
    }
}
