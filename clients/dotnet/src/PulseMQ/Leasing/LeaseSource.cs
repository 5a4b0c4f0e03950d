namespace PulseMQ.Leasing;

/// <summary>Leases from one partition: "Queue groups" in docs/protocol/behaviour.md.</summary>
internal sealed class LeaseSource(Cluster cluster, QueueSession session, Ownership first)
{
    private static readonly Code[] Awaited =
        [Code.UnknownTopic, Code.InvalidPartition, Code.StaleEpoch, Code.UnknownGroup];

    private readonly Partition partition = first.Partition;
    private readonly Inbox inbox = session.Inbox;
    private readonly Settler settler =
        new(cluster, session.Group, session.MemberId, first, session.Inbox.Changed);
    private readonly Signal changed = new(cluster.Loop);
    private readonly Backoff backoff = Backoff.Reconnect();
    private Ownership? wanted;
    private LeaseSubscription? subscription;
    private MqException? detached;
    private Deadline extendAt;
    private bool running;

    public bool IsReclaiming => settler.Reclaiming;

    public bool IsDrained => subscription is null && !settler.IsBusy;

    public bool IsSettling => settler.IsBusy;

    public bool HoldsMessages => inbox.HeldOf(settler).Count > 0;

    public bool IsReclaimingIn(LeaseSubscription given) => IsReclaiming && subscription == given;

    public void Want(Ownership? ownership)
    {
        wanted = ownership;
        settler.SetStopped(wanted is null);
        changed.Pulse();
        if (!running && wanted is not null)
        {
            running = true;
            cluster.Loop.Start(Run);
        }
    }

    /// <summary>
    /// Extends the running jobs every 200 ms once the partition is not wanted. No push reports that
    /// its leader has moved, and a new leader may reserve those jobs for only a second.
    /// </summary>
    public void Tick()
    {
        if (wanted is null && extendAt.Passed)
        {
            extendAt = Deadline.After(TimeSpan.FromMilliseconds(200));
            inbox.ExtendRunning(settler);
        }
    }

    /// <summary>Completes when the broker has responded to the extensions and earlier outcomes.</summary>
    public Task ExtendRunning()
    {
        inbox.ExtendRunning(settler);
        return settler.Flushed();
    }

    public void Detach(LeaseSubscription from, MqException failure)
    {
        if (from == subscription)
        {
            detached = failure;
            settler.Reclaiming = settler.Disconnected = HoldsMessages || settler.IsBusy;
            changed.Pulse();
        }
    }

    public void Leased(LeaseSubscription from, LeasedPush push)
    {
        var (records, damage) = Decode(push);
        settler.Node = from.Node;
        var id = (push.TopicId, push.Partition);

        // If the partition has a new subscription, its leader was told that these never arrived.
        var late = subscription is not null && subscription != from;
        foreach (var range in push.Leases)
        {
            backoff.Reset();
            inbox.ReceivedEnds[id] = Math.Max(inbox.ReceivedEnds.GetValueOrDefault(id), range.NextOffset);
            for (var offset = range.BaseOffset; offset < range.NextOffset; offset++)
            {
                if (!records.TryGetValue(offset, out var record))
                {
                    // Compaction has taken it, or it is unreadable and has to use up its attempts.
                    var outcome = damage == "" ? Settlement.Ack : Settlement.Nack;
                    settler.Add(offset, (int)range.Attempt, outcome, reason: damage);
                }
                else if (wanted is null || late)
                {
                    settler.Add(offset, (int)range.Attempt, Settlement.Release);
                }
                else
                {
                    inbox.Add(
                        new(inbox, settler, record, range, cluster.Options.Serializer),
                        TimeSpan.FromMilliseconds(push.TimeoutMs));
                }
            }
        }

        if (push.Error is { } error)
        {
            Detach(from, new(error));
        }
    }

    private (Dictionary<long, ConsumerRecord> Records, string Damage) Decode(LeasedPush push)
    {
        try
        {
            var records = RecordBatch.Split(push.Batches).SelectMany(b => b.Records(partition, 0));
            return (records.ToDictionary(record => record.Offset), "");
        }
        catch (MalformedException e)
        {
            inbox.Status.Report(
                new PartitionException(partition, new(Code.CorruptBatch, e.Message), stopped: false));
            return ([], e.Message);
        }
    }

    private async Task Run()
    {
        var (start, begun) = (session.Options.Start, true);
        while (wanted is { } ownership)
        {
            try
            {
                start = session.Starts.Of(ownership);
                await Lease(ownership, begun ? -1 : await cluster.Offset(partition, start));
            }
            catch (MqException e) when (e.Code == Code.OffsetOutOfRange && begun)
            {
                begun = false;
            }
            catch (MqException e)
            {
                var startMoved = e.Code == Code.OffsetOutOfRange && start.Kind is not null;
                if (cluster.Retries(e) || Awaited.Contains(e.Code) || startMoved)
                {
                    cluster.WarnOfStorageError(partition, e);
                    session.Outages.Retrying(partition, e, backoff);
                    await cluster.Metadata.Recover(partition, e, backoff);
                }
                else if (e.Code == Code.OffsetOutOfRange)
                {
                    // The application's start offset may still be valid for the other partitions.
                    session.Outages.Stopped(partition, e);
                    inbox.Status.Report(new PartitionException(partition, e, stopped: true));
                    break;
                }
                else if (wanted is not null && inbox.Status.Stop(session.Outages, partition, e))
                {
                    await Task.Delay(session.Outages.NextPause(partition, e));
                }
                else
                {
                    break;
                }
            }
        }

        running = settler.Reclaiming = false;
        inbox.Changed.Pulse();
    }

    /// <summary>Has the partition in a subscription, until that fails or is not wanted.</summary>
    private async Task Lease(Ownership ownership, long startOffset)
    {
        var (_, leader) = await cluster.Leader(partition, Lane.Consume);
        await session.ReclaimEarlierJobs(ownership);
        if (wanted != ownership)
        {
            return;
        }

        (subscription, detached) = (session.SubscriptionAt(leader), null);
        try
        {
            await subscription.Add(ownership, startOffset);
            if (detached is null)
            {
                session.Outages.Ended(partition);
            }

            if (settler.Disconnected && detached is null)
            {
                settler.Disconnected = false;
                await Task.WhenAll(inbox.HeldOf(settler).Select(inbox.Reclaim));
                await settler.Flushed();
                settler.Reclaiming = false;
                inbox.Changed.Pulse();
            }

            await changed.Until(() => wanted != ownership || detached is not null);
            await (detached is null ? subscription.Remove(ownership) : throw detached);
        }
        finally
        {
            subscription = null;
            inbox.Changed.Pulse();
        }
    }
}
