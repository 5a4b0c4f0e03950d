namespace PulseMQ;

/// <summary>
/// The admin API for topics and groups. Read requests are retried while a partition has no leader.
/// A request that a node rejects because it is shutting down goes to another node. A change is not
/// repeated otherwise, so it may have taken effect even if it fails with a retriable error.
/// </summary>
public sealed partial class Admin : IAdmin
{
    private readonly Cluster cluster;

    internal Admin(Cluster cluster) => this.cluster = cluster;

    private uint TimeoutMs => (uint)cluster.Options.RequestTimeout.TotalMilliseconds;

    /// <inheritdoc/>
    public Task<ClusterInfo> DescribeClusterAsync(CancellationToken cancel = default)
    {
        return Ask(async node =>
        {
            var answer = await cluster.Metadata.Ask(Metadata.Request([]), node);
            var brokers = answer.Brokers.ToDictionary(
                b => b.NodeId, b => new Address(b.Host, b.Port).ToString());
            return new ClusterInfo(answer.ClusterId, brokers);
        }, cancel);
    }

    /// <inheritdoc/>
    public Task CreateTopicAsync(NewTopic topic, CancellationToken cancel = default) =>
        CreateTopic(topic, validateOnly: false, cancel);

    /// <inheritdoc/>
    public Task AlterTopicAsync(
        string name,
        IReadOnlyDictionary<string, string?>? settings = null,
        int? partitions = null,
        CancellationToken cancel = default) =>
        AlterTopicAsync(name, allowDataLoss: false, settings, partitions, cancel);

    /// <inheritdoc/>
    public Task AlterTopicAsync(
        string name,
        bool allowDataLoss,
        IReadOnlyDictionary<string, string?>? settings = null,
        int? partitions = null,
        CancellationToken cancel = default)
    {
        var unset = (settings?.ToList() ?? []).ToLookup(each => each.Value is null);
        var request = new AlterTopicRequest
        {
            Name = name,
            TopicId = Guid.Empty,
            Set = [.. unset[false].Select(each => Config(each.Key, each.Value!))],
            Unset = [.. unset[true].Select(each => each.Key)],
            ValidateOnly = false,
            TimeoutMs = TimeoutMs,
            Partitions = (uint)Require.Within(partitions ?? 0, 0, int.MaxValue, nameof(partitions)),
            AllowDataLoss = allowDataLoss,
        };
        return Guarded(
            epoch => Change<AlterTopicResponse>(
                name, (request with { MetadataEpoch = epoch }).Write, cancel),
            cancel);
    }

    /// <inheritdoc/>
    public Task DeleteTopicAsync(string name, CancellationToken cancel = default)
    {
        var request = new DeleteTopicRequest
        {
            Name = name,
            TopicId = Guid.Empty,
            TimeoutMs = TimeoutMs,
        };
        return Guarded(
            epoch => Change<DeleteTopicResponse>(
                name, (request with { MetadataEpoch = epoch }).Write, cancel),
            cancel);
    }

    /// <inheritdoc/>
    public Task<string[]> ListTopicsAsync(CancellationToken cancel = default) =>
        Ask(
            async node => (await ListTopics(null, complete: true, node)).Topics.Select(t => t.Name).ToArray(),
            cancel,
            tryAnother: e => e.Retriable);

    /// <inheritdoc/>
    public async Task<Partition[]> GetPartitionsAsync(
        string topic, CancellationToken cancel = default)
    {
        var found = await Ask(_ => cluster.Metadata.Refresh(topic), cancel).ConfigureAwait(false);
        return [.. found.Leaders.Select((_, number) => new Partition(topic, number))];
    }

    /// <inheritdoc/>
    public async Task<TopicInfo> DescribeTopicAsync(string name, CancellationToken cancel = default)
    {
        var request = new DescribeTopicRequest { Name = name, TopicId = Guid.Empty };
        var answer = await Ask(node => node.Call<DescribeTopicResponse>(request.Write), cancel)
            .ConfigureAwait(false);
        var settings = answer.Configs.ToDictionary(each => each.Key, each => each.Value);
        return new(name, answer.TopicId, answer.Partitions.Count, answer.Replicas, settings);
    }

    /// <inheritdoc/>
    public Task<long> GetOffsetAsync(
        Partition partition, Position position, CancellationToken cancel = default) =>
        AtLeader(partition, () => cluster.Offset(partition, position), cancel);

    /// <inheritdoc/>
    public Task<long> DeleteRecordsAsync(
        Partition partition, long before, CancellationToken cancel = default)
    {
        Require.Within(before, 0, long.MaxValue, nameof(before));
        return AtLeader(partition, async () =>
        {
            var (topicId, leader) = await cluster.Leader(partition, Lane.Produce);
            var request = new DeleteRecordsRequest
            {
                TopicId = topicId,
                Partition = partition.Index,
                LeaderEpoch = Cluster.NoEpoch,
                BeforeOffset = before,
                TimeoutMs = TimeoutMs,
            };
            return (await leader.Call<DeleteRecordsResponse>(request.Write)).LogStartOffset;
        }, cancel);
    }

    private static TopicConfig Config(string key, string value) =>
        new() { Key = key, Value = value };

    private Task CreateTopic(NewTopic topic, bool validateOnly, CancellationToken cancel)
    {
        var request = new CreateTopicRequest
        {
            Name = topic.Name,
            Partitions = (uint)Require.Within(topic.Partitions, 0, int.MaxValue, "Partitions"),
            Replicas = topic.Replicas,
            Configs = [.. topic.Settings.Select(each => Config(each.Key, each.Value))],
            ValidateOnly = validateOnly,
            TimeoutMs = TimeoutMs,
        };
        return Change<CreateTopicResponse>(topic.Name, request.Write, cancel);
    }

    private Task Change<T>(string topic, Action<Writer> request, CancellationToken cancel)
        where T : IMessage<T>
        {
        return cluster.Loop.Run(async () =>
        {
            await cluster.Change<T>(request, cancel);
            cluster.Metadata.Forget(topic);
        }, cancel);
    }

    /// <summary>
    /// Sends a change with the metadata epoch, so that a delayed request can't undo a later one.
    /// </summary>
    private Task Guarded(Func<ulong, Task> send, CancellationToken cancel)
    {
        return cluster.Loop.Run(async () =>
        {
            var metadata = await Ask(node => cluster.Metadata.Ask(Metadata.Request([]), node), cancel);
            for (var epoch = metadata.MetadataEpoch; ;)
            {
                try
                {
                    await send(epoch);
                    return;
                }
                catch (MqException e) when (e.Code == Code.StaleEpoch && e.Details.Limit > epoch
                    && !cancel.IsCancellationRequested)
                {
                    epoch = e.Details.Limit; // The caller still wants the change.
                }
            }
        }, cancel);
    }

    /// <summary>
    /// Reads from any node, and once more if the connection ends. By default, it tries other nodes
    /// only if one is shutting down.
    /// </summary>
    private Task<T> Ask<T>(
        Func<Connection, Task<T>> read, CancellationToken cancel, Func<MqException, bool>? tryAnother = null)
    {
        tryAnother ??= e => e.Code == Code.ShuttingDown;
        return cluster.Loop.Run(async () =>
        {
            try
            {
                return await cluster.TryNodes(read, tryAnother, cancel);
            }
            catch (MqException e) when (e.Kind == ErrorKind.Connection)
            {
                return await cluster.TryNodes(read, tryAnother, cancel);
            }
        }, cancel);
    }

    private Task<T> AtLeader<T>(
        Partition partition, Func<Task<T>> call, CancellationToken cancel) =>
        cluster.Loop.Run(() => cluster.Retry(partition, call), cancel);

    internal async Task<List<MetadataTopic>> Topics(string[]? names) =>
        (await ListTopics(names, complete: false)).Topics;

    /// <summary>Returns topics, and the metadata version of their oldest page.</summary>
    /// <remarks>A complete list of all topics needs a controller.</remarks>
    private async Task<(ulong Epoch, List<MetadataTopic> Topics)> ListTopics(
        string[]? names, bool complete, Connection? node = null)
    {
        List<MetadataTopic> topics = [];
        ReadOnlyMemory<byte> cursor = default;
        var epoch = ulong.MaxValue;
        do
        {
            var request = Metadata.Request(names, cursor) with { Complete = complete };
            var page = await cluster.Metadata.Ask(request, node);
            topics.AddRange(page.Topics);
            cursor = page.Cursor;
            epoch = Math.Min(epoch, page.MetadataEpoch);
        }
        while (!cursor.IsEmpty);
        return (epoch, topics);
    }
}
