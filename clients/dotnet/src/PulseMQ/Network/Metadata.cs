namespace PulseMQ.Network;

/// <summary>A topic's id, and who leads each partition; node 0 while nobody does.</summary>
internal sealed record Topic(string Name, Guid Id, (uint Node, int Epoch)[] Leaders, ulong Epoch)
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
    private readonly Dictionary<string, Topic> topics = [];
    private readonly Dictionary<string, Task<Topic>> asking = [];
    private string clusterId = "";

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
    public Topic? Known(string name)
    {
        if (topics.TryGetValue(name, out var topic) && topic.FreshUntil.Passed)
        {
            topic.FreshUntil = Deadline.After(TimeSpan.FromSeconds(1));
            Loop.Forget(Refresh(name));
        }

        return topic;
    }

    /// <summary>
    /// Returns the topic for choosing a partition, or null if an idle client must look it up first.
    /// </summary>
    public Topic? Recent(string name) =>
        Known(name) is { RecentUntil.Passed: false } topic ? topic : null;

    /// <summary>Asks a broker. Callers share a question that is unanswered.</summary>
    public Task<Topic> Refresh(string name) =>
        asking.GetValueOrDefault(name) ?? (asking[name] = loop.Run(() => LookUp(name)));

    /// <summary>Asks another broker about the topics of which one leads a partition.</summary>
    public async Task<IReadOnlyList<MetadataTopic>> RefreshLedBy(uint node, Connection other)
    {
        var led = topics.Values.Where(topic => topic.Leaders.Any(leader => leader.Node == node));
        var answer = await Ask(Request([.. led.Select(topic => topic.Name)]), other);
        foreach (var found in answer.Topics)
        {
            Store(found.Name, answer, found);
        }

        return answer.Topics;
    }

    public void Forget(string name)
    {
        topics.Remove(name);
        asking.Remove(name);
    }

    public async Task<MetadataResponse> Ask(MetadataRequest request, Connection? at = null)
    {
        var answer = await (at ?? await pool.Any()).Call<MetadataResponse>(request.Write);
        foreach (var broker in answer.Brokers)
        {
            pool.Advertised[broker.NodeId] = new(broker.Host, broker.Port);
        }

        return answer;
    }

    /// <summary>
    /// Learns from a failure at a leader, and gives the pause before the next try.
    /// </summary>
    public TimeSpan Recover(Partition partition, MqException failure, Backoff backoff)
    {
        if (failure.Details.Leader is { NodeId: not 0 } hint
            && Known(partition.Topic) is { } topic
            && topic.Has(partition.Number)
            && hint.LeaderEpoch > topic.Leaders[partition.Number].Epoch)
        {
            topic.Leaders[partition.Number] = (hint.NodeId, hint.LeaderEpoch);
            if (hint.Address != "")
            {
                pool.Advertised[hint.NodeId] = Address.Parse(hint.Address);
            }

            return TimeSpan.Zero;
        }

        if (failure.Code != Code.Overloaded)
        {
            pool.Widen();
            Loop.Forget(Refresh(partition.Topic));
        }

        return backoff.Next(failure);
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
            clusterId = answer.ClusterId;
            topics.Clear();
        }

        if (topics.TryGetValue(name, out var old) && answer.MetadataEpoch < old.Epoch)
        {
            return old;
        }

        topics.Remove(name);
        MqException.ThrowIfSet(found.Error);
        var leaders = found.Partitions.Select(each => (each.Leader, each.LeaderEpoch));
        return topics[name] = new(name, found.TopicId, [.. leaders], answer.MetadataEpoch);
    }
}
