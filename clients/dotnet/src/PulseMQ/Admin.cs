namespace PulseMQ;

/// <summary>
/// The admin API for topics and groups. Read requests are retried while a partition has no leader.
/// A topic change is sent only once, so it may have taken effect even if it fails with a retriable
/// error.
/// </summary>
public sealed partial class Admin : IAdmin
{
    private readonly Cluster cluster;

    internal Admin(Cluster cluster) => this.cluster = cluster;

    private uint TimeoutMs => (uint)cluster.Options.RequestTimeout.TotalMilliseconds;

    /// <inheritdoc/>
    public Task<ClusterInfo> DescribeClusterAsync(CancellationToken cancel = default)
    {
        return Ask(async () =>
        {
            var answer = await cluster.Metadata.Ask(Metadata.Request([]));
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
            async () => (await Topics(null, complete: true)).Select(topic => topic.Name).ToArray(),
            cancel);

    /// <inheritdoc/>
    public async Task<Partition[]> GetPartitionsAsync(
        string topic, CancellationToken cancel = default)
    {
        var found = await Ask(() => cluster.Metadata.Refresh(topic), cancel).ConfigureAwait(false);
        return [.. found.Leaders.Select((_, number) => new Partition(topic, number))];
    }

    /// <inheritdoc/>
    public async Task<TopicInfo> DescribeTopicAsync(string name, CancellationToken cancel = default)
    {
        var request = new DescribeTopicRequest { Name = name, TopicId = Guid.Empty };
        var answer = await Ask(() => cluster.CallAny<DescribeTopicResponse>(request.Write), cancel)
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
            await cluster.Change<T>(request);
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
            var metadata = await Ask(() => cluster.Metadata.Ask(Metadata.Request([])), cancel);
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

    /// <summary>Asks once more when the connection ends.</summary>
    private Task<T> Ask<T>(Func<Task<T>> question, CancellationToken cancel)
    {
        return cluster.Loop.Run(async () =>
        {
            try
            {
                return await question();
            }
            catch (MqException e) when (e.Kind == ErrorKind.Connection)
            {
                return await question();
            }
        }, cancel);
    }

    private Task<T> AtLeader<T>(
        Partition partition, Func<Task<T>> call, CancellationToken cancel) =>
        cluster.Loop.Run(() => cluster.Retry(partition, call), cancel);

    internal async Task<List<MetadataTopic>> Topics(string[]? names, bool complete = false) =>
        (await ListTopics(names, complete)).Topics;

    /// <summary>Returns topics, and the metadata version of their oldest page.</summary>
    /// <remarks>A complete list of all topics needs a controller.</remarks>
    private async Task<(ulong Epoch, List<MetadataTopic> Topics)> ListTopics(
        string[]? names, bool complete)
    {
        List<MetadataTopic> topics = [];
        ReadOnlyMemory<byte> cursor = default;
        var epoch = ulong.MaxValue;
        do
        {
            var request = Metadata.Request(names, cursor) with { Complete = complete };
            var page = await cluster.Metadata.Ask(request);
            topics.AddRange(page.Topics);
            cursor = page.Cursor;
            epoch = Math.Min(epoch, page.MetadataEpoch);
        }
        while (!cursor.IsEmpty);
        return (epoch, topics);
    }
}
