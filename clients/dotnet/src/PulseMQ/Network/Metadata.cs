namespace PulseMQ.Network;

/// <summary>A topic's id, and who leads each partition; node 0 while nobody does.</summary>
internal sealed record Topic(string Name, Guid Id, Leader[] Leaders, int[] ReplicaCounts, ulong Epoch)
{
    public Deadline FreshUntil { get; set; } = Deadline.After(TimeSpan.FromMinutes(1));

    public Deadline RecentUntil { get; set; } = Deadline.After(TimeSpan.FromMinutes(2));

    public bool Has(int partition) => (uint)partition < Leaders.Length;

    public MqException Lacks(int partition) =>
        new(
            Code.InvalidPartition,
            $"topic '{Name}' has no partition {partition} (partitions: {Leaders.Length})");
}

/// <summary>The cache of topics and leaders.</summary>
internal sealed class Metadata(Loop loop, ConnectionPool pool)
{
    private const uint WatchWaitMs = 1000;

    private readonly Dictionary<string, Topic> topics = [];
    private readonly Dictionary<string, Task<Topic>> asking = [];
    private readonly Dictionary<Partition, HashSet<TaskCompletionSource>> waiters = [];
    private string clusterId = "";

    /// <summary>No cached topic was read at an earlier metadata epoch than this.</summary>
    public ulong ReadAt { get; private set; }

    /// <summary>Asks for these topics, or for all if there is no list.</summary>
    public static MetadataRequest Request(string[]? names, ReadOnlyMemory<byte> cursor = default) =>
        new()
        {
            Selection = names is null ? TopicSelection.All : TopicSelection.Names,
            Names = names ?? [],
            Ids = [],
            Cursor = cursor,
            PageTopicsMax = 0,
        };

    /// <summary>The topic as far as it is known. Old knowledge is renewed meanwhile.</summary>
    public Topic? Known(string name) => Known(name, Deadline.Now);

    /// <summary>
    /// Returns the topic for choosing a partition, or null if an idle client must look it up first.
    /// A producer calls this for every message, so it passes the time that it has already read.
    /// </summary>
    public Topic? Recent(string name, TimeSpan now) =>
        Known(name, now) is { } topic && now < topic.RecentUntil.At ? topic : null;

    /// <summary>Asks a broker. Callers share a question that is unanswered.</summary>
    public Task<Topic> Refresh(string name) =>
        asking.GetValueOrDefault(name) ?? (asking[name] = loop.Run(() => LookUp(name)));

    /// <summary>Returns whether a broker leads a cached partition that has at least a number of replicas.</summary>
    public bool Leads(uint node, int replicasMin) =>
        topics.Values.Any(topic => topic.Leaders.Index()
            .Any(leader => leader.Item.Node == node && topic.ReplicaCounts[leader.Index] >= replicasMin));

    /// <summary>Refreshes the cached topics that are older than an epoch, from a broker that has reached it.</summary>
    public async Task RefreshAll(Connection at, ulong epoch, Deadline deadline)
    {
        // This comes before the requests, because another lookup may lower it meanwhile.
        ReadAt = Math.Max(ReadAt, epoch);

        // Asking by name could create a deleted topic again.
        Guid[] ids = [.. topics.Values.Where(topic => topic.Epoch < epoch).Select(topic => topic.Id)];
        var request = Request([]) with { Selection = TopicSelection.Ids, Ids = ids };
        try
        {
            for (var more = ids.Length > 0; more; more = !request.Cursor.IsEmpty)
            {
                var page = await deadline.Wait(Ask(request, at));

                // This client may have changed a topic, and so dropped it, since it sent the request.
                var cached = page.Topics.Where(topic => topics.ContainsKey(topic.Name));
                foreach (var found in cached.Where(topic => topic.Error.Code == Code.None))
                {
                    Store(found.Name, page, found);
                }

                request = request with { Cursor = page.Cursor };
            }
        }
        catch (MqException)
        {
            ReadAt = 0;
            throw;
        }
    }

    public void Forget(string name)
    {
        topics.Remove(name);
        asking.Remove(name);
    }

    public async Task<MetadataResponse> Ask(MetadataRequest request, Connection? at = null)
    {
        var isWatch = request.WatchEpoch != 0;
        var answer = await (at ?? await pool.Any())
            .Call<MetadataResponse>(request.Write, isWatch ? WatchWaitMs : 0, isWatch: isWatch);
        foreach (var broker in answer.Brokers)
        {
            pool.Advertised[broker.NodeId] = new(broker.Host, broker.Port);
        }

        return answer;
    }

    /// <summary>
    /// Learns from a failure at a partition's leader. The task completes when it is time to retry:
    /// after the backoff, or as soon as a newer leader is known.
    /// </summary>
    public Task Recover(Partition partition, MqException failure, Backoff backoff)
    {
        if (failure.Code == Code.Overloaded)
        {
            return Task.Delay(backoff.Next(failure));
        }

        if (Known(partition.Topic) is { } topic && topic.Has(partition.Number))
        {
            ref var leader = ref topic.Leaders[partition.Number];
            leader = failure.Details.Leader is { } hint ? Follow(partition, leader, hint) : leader;
            if (backoff.SkipsFor(leader))
            {
                if (failure.Details.Leader is null)
                {
                    // The move may be older than the failed request.
                    Loop.Forget(Refresh(partition.Topic));
                }

                return Task.CompletedTask;
            }

            // Metadata may replace a hinted leader that has failed too, so a wrong hint can't last.
            leader = leader with { Hinted = false };
        }

        Loop.Forget(Refresh(partition.Topic));
        return WaitUnlessMoved(partition, Task.Delay(backoff.Next(failure)));
    }

    /// <summary>Waits until a task ends or a newer leader is known. It never fails.</summary>
    public async Task WaitUnlessMoved(Partition partition, Task task)
    {
        var moved = new TaskCompletionSource();
        var all = waiters.GetValueOrDefault(partition) ?? (waiters[partition] = []);
        all.Add(moved);
        await Task.WhenAny(task, moved.Task);
        if (all.Remove(moved) && all.Count == 0)
        {
            waiters.Remove(partition);
        }
    }

    private Topic? Known(string name, TimeSpan now)
    {
        if (topics.TryGetValue(name, out var topic) && topic.FreshUntil.At <= now)
        {
            topic.FreshUntil = Deadline.After(TimeSpan.FromSeconds(1));
            Loop.Forget(Refresh(name));
        }

        return topic;
    }

    /// <summary>Returns the leader to cache after a redirect.</summary>
    private Leader Follow(Partition partition, Leader old, LeaderHint hint)
    {
        var hinted = new Leader(hint.NodeId, hint.LeaderEpoch, Hinted: true);
        if (!hinted.IsNewerThan(old))
        {
            return old;
        }

        if (hint.Address != "")
        {
            pool.Advertised[hint.NodeId] = Address.Parse(hint.Address);
        }

        return Update(partition, old, hinted);
    }

    /// <summary>Returns the leader to cache. If it is newer, waiting requests are woken.</summary>
    private Leader Update(Partition partition, Leader old, Leader next)
    {
        if (!next.IsNewerThan(old))
        {
            return old.Hinted && old.IsNewerThan(next) ? old : next with { Moves = old.Moves };
        }

        pool.EndBackoff(next.Node);
        foreach (var waiter in waiters.GetValueOrDefault(partition) ?? [])
        {
            waiter.TrySetResult();
        }

        return next with { Moves = old.Moves + 1 };
    }

    private async Task<Topic> LookUp(string name)
    {
        try
        {
            var answer = await Ask(Request([name]));
            return Store(name, answer, answer.Topics[0]);
        }
        finally
        {
            asking.Remove(name);
        }
    }

    private Topic Store(string name, MetadataResponse answer, MetadataTopic found)
    {
        if (answer.ClusterId != clusterId)
        {
            (clusterId, ReadAt) = (answer.ClusterId, 0);
            topics.Clear();
        }

        if (topics.TryGetValue(name, out var old) && answer.MetadataEpoch < old.Epoch)
        {
            return old;
        }

        topics.Remove(name);
        MqException.ThrowIfSet(found.Error);
        var leaders = new Leader[found.Partitions.Count];
        for (var i = 0; i < leaders.Length; i++)
        {
            var listed = new Leader(found.Partitions[i].Leader, found.Partitions[i].LeaderEpoch);
            leaders[i] = old?.Id == found.TopicId && old.Has(i)
                ? Update(new(name, i), old.Leaders[i], listed)
                : listed;
        }

        ReadAt = Math.Min(ReadAt, answer.MetadataEpoch);
        int[] replicaCounts = [.. found.Partitions.Select(partition => partition.Replicas.Count)];
        return topics[name] = new(name, found.TopicId, leaders, replicaCounts, answer.MetadataEpoch);
    }
}
