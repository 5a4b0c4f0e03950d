namespace PulseMQ;

public sealed partial class Admin
{
    /// <inheritdoc/>
    public Task<string[]> ListGroupsAsync(CancellationToken cancel = default)
    {
        return Retry(async () =>
        {
            var names = new SortedSet<string>(StringComparer.Ordinal);
            var topics = await Topics([Cluster.GroupsTopic]);
            foreach (var node in Leaders(topics))
            {
                var coordinator = await cluster.Node(node, Lane.Produce);
                var pages = new List<Coverage?>();
                var request = new ListGroupsRequest { Cursor = default, PageGroupsMax = 0 };
                do
                {
                    var page = await coordinator.Call<ListGroupsResponse>(request.Write);
                    names.UnionWith(page.Groups.Select(each => each.Group));
                    pages.Add(page.Coverage);
                    request = request with { Cursor = page.Cursor };
                }
                while (!request.Cursor.IsEmpty);
                CheckCoverage(topics, node, pages);
            }

            return names.ToArray();
        }, cancel);
    }

    /// <inheritdoc/>
    public async Task<GroupInfo> DescribeGroupAsync(
        string group, CancellationToken cancel = default)
    {
        var request = new DescribeGroupRequest { Group = group };
        var answer = await AtCoordinator<DescribeGroupResponse>(group, request.Write, cancel)
            .ConfigureAwait(false);
        return new(answer.Kind, answer.State, [.. answer.Members.Select(Describe)]);

        static GroupMemberInfo Describe(GroupMember member) =>
            new(
                member.MemberId,
                member.InstanceId,
                member.ClientName,
                member.Host,
                [.. Ownership.Of(member.Assignment).Select(each => each.Partition)]);
    }

    /// <inheritdoc/>
    public async Task<GroupOffset[]> GetGroupOffsetsAsync(
        string group, CancellationToken cancel = default)
    {
        var request = new FetchOffsetsRequest { Group = group, All = true, Items = [] };
        var (topics, items) = await AtAllLeaders(
            request.Write,
            (FetchOffsetsResponse answer) => (answer.Items.AsEnumerable(), answer.Coverage),
            item => item.Committed < 0 ? item.Error : null,
            complete: true,
            cancel).ConfigureAwait(false);
        var offsets =
            from topic in topics
            join item in items.OrderBy(each => each.Partition) on topic.TopicId equals item.TopicId
            where item.Committed >= 0
            select new GroupOffset(
                new(topic.Name, (int)item.Partition),
                item.Committed,
                item.HighWatermark < 0 ? -1 : item.HighWatermark - item.Committed - item.GapOffsets);
        return [.. offsets];
    }

    /// <inheritdoc/>
    public Task<QueueInfo[]> DescribeQueueAsync(string group, CancellationToken cancel = default) =>
        DescribeQueue(group, complete: true, cancel);

    /// <summary>Unless complete, this needs no controller and can omit new topics.</summary>
    private async Task<QueueInfo[]> DescribeQueue(
        string group, bool complete, CancellationToken cancel)
    {
        var request = new DescribeQueueRequest { Group = group, All = true, Items = [] };
        var (topics, items) = await AtAllLeaders(
            request.Write,
            (DescribeQueueResponse answer) => (answer.Items.AsEnumerable(), answer.Coverage),
            item => item.Error,
            complete,
            cancel).ConfigureAwait(false);
        var found =
            from topic in topics
            join item in items.OrderBy(each => each.Partition) on topic.TopicId equals item.TopicId
            select new QueueInfo(
                new(topic.Name, (int)item.Partition),
                (long)item.Available,
                (long)item.Leased,
                (long)item.Delayed,
                (long)item.Dying,
                (long)item.Dead,
                (long)item.KeyWaiting,
                item.Hold);
        return [.. found];
    }

    /// <inheritdoc/>
    public async Task SeekGroupAsync(
        string group,
        Partition partition,
        Position to,
        bool force = false,
        CancellationToken cancel = default)
    {
        var offset = await GetOffsetAsync(partition, to, cancel).ConfigureAwait(false);
        await CheckSeekable(group, partition, cancel).ConfigureAwait(false);
        var fence = new FenceGroupRequest { Group = group, Force = force };
        var fenced = await AtCoordinator<FenceGroupResponse>(group, fence.Write, cancel)
            .ConfigureAwait(false);
        await AtLeader(partition, async () =>
        {
            var (topicId, leader) = await cluster.Leader(partition, Lane.Group);
            var item = GroupOffsets.Item(new(partition, topicId, fenced.Epoch), new(offset));
            var request = new CommitOffsetRequest { Group = group, Seek = true, Items = [item] };
            var answer = await leader.Call<CommitOffsetResponse>(request.Write);
            MqException.ThrowIfSet(answer.Items[0].Error);
            return answer;
        }, cancel).ConfigureAwait(false);
    }

    /// <inheritdoc/>
    public Task AlterQueueAsync(
        string group,
        IReadOnlyDictionary<string, string?> settings,
        CancellationToken cancel = default) =>
        AlterQueueAsync(group, allowDataLoss: false, settings, cancel);

    /// <inheritdoc/>
    public Task AlterQueueAsync(
        string group,
        bool allowDataLoss,
        IReadOnlyDictionary<string, string?> settings,
        CancellationToken cancel = default)
    {
        var unset = settings.ToLookup(each => each.Value is null);
        var request = new AlterQueueRequest
        {
            Group = group,
            Set = [.. unset[false].Select(each => Config(each.Key, each.Value!))],
            Unset = [.. unset[true].Select(each => each.Key)],
            ValidateOnly = false,
            TimeoutMs = TimeoutMs,
            AllowDataLoss = allowDataLoss,
        };
        return Guarded(
            epoch => cluster.Change<AlterQueueResponse>(
                (request with { MetadataEpoch = epoch }).Write, cancel),
            cancel);
    }

    /// <inheritdoc/>
    public Task PauseQueueAsync(string group, CancellationToken cancel = default) =>
        AlterQueueAsync(group, new Dictionary<string, string?> { ["paused"] = "true" }, cancel);

    /// <inheritdoc/>
    public Task ResumeQueueAsync(string group, CancellationToken cancel = default) =>
        AlterQueueAsync(group, new Dictionary<string, string?> { ["paused"] = null }, cancel);

    /// <inheritdoc/>
    public Task<Dictionary<string, string>> GetQueueConfigAsync(
        string group, CancellationToken cancel = default)
    {
        var request = new DescribeQueueConfigRequest { Group = group };
        return Ask(async node =>
        {
            var answer = await node.Call<DescribeQueueConfigResponse>(request.Write);
            return answer.Configs.ToDictionary(each => each.Key, each => each.Value);
        }, cancel);
    }

    /// <inheritdoc/>
    public Task DeleteGroupAsync(string group, CancellationToken cancel = default) =>
        AtCoordinator<DeleteGroupResponse>(
            group, new DeleteGroupRequest { Group = group }.Write, cancel);

    /// <summary>
    /// Throws if a queue group doesn't consume a topic. An offset alone would not attach the group, so
    /// retention could delete its jobs.
    /// </summary>
    private async Task CheckSeekable(string group, Partition partition, CancellationToken cancel)
    {
        try
        {
            if ((await DescribeGroupAsync(group, cancel).ConfigureAwait(false)).Kind != GroupKind.Queue)
            {
                return;
            }
        }
        catch (MqException e) when (e.Code == Code.UnknownGroup)
        {
            return;
        }

        // The partition's own leader usually knows, so the seek works while other partitions are offline.
        var request = new DescribeQueueRequest { Group = group, All = true, Items = [] };
        var known = await AtLeader(partition, async () =>
        {
            var (topicId, leader) = await cluster.Leader(partition, Lane.Group);
            return (await leader.Call<DescribeQueueResponse>(request.Write)).Items.Any(each => each.TopicId == topicId);
        }, cancel).ConfigureAwait(false);
        if (!known && !(await DescribeQueue(group, complete: false, cancel).ConfigureAwait(false))
            .Any(each => each.Partition.Topic == partition.Topic))
        {
            throw new MqException(
                Code.InvalidRequest,
                $"queue group '{group}' does not consume topic '{partition.Topic}'; add it first with CreateQueueAsync");
        }
    }

    private Task<T> AtCoordinator<T>(string group, Action<Writer> request, CancellationToken cancel)
        where T : IMessage<T>
        {
        return cluster.Loop.Run(() => cluster.RetryCoordinator<T>(group, request), cancel);
    }

    private Task<(List<MetadataTopic> Topics, List<TItem> Items)> AtAllLeaders<T, TItem>(
        Action<Writer> request,
        Func<T, (IEnumerable<TItem>, Coverage?)> split,
        Func<TItem, Failure?> errorOf,
        bool complete,
        CancellationToken cancel)
        where T : IMessage<T>
        {
        (ulong Epoch, List<MetadataTopic> Topics) newest = (0, []);
        return Retry(async () =>
        {
            // A retry may reach a broker that is cut off from the others, and lacks topics.
            var listed = await ListTopics(null, complete);
            newest = listed.Epoch >= newest.Epoch ? listed : newest;
            var topics = newest.Topics;
            var lists = await Task.WhenAll(Leaders(topics).Select(async node =>
            {
                var leader = await cluster.Node(node, Lane.Produce);
                var (found, coverage) = split(await leader.Call<T>(request));
                CheckCoverage(topics, node, [coverage]);
                return found;
            }));
            var items = lists.SelectMany(list => list).ToList();
            items.ForEach(item => MqException.ThrowIfSet(errorOf(item)));
            return (topics, items);
        }, cancel);
    }

    /// <summary>
    /// Repeats a read that involves several leaders, until the timeout, if one is unavailable.
    /// </summary>
    private Task<T> Retry<T>(Func<Task<T>> read, CancellationToken cancel)
    {
        return cluster.Loop.Run(async () =>
        {
            var deadline = Deadline.After(cluster.Options.RequestTimeout);
            var backoff = Backoff.Retry();
            while (true)
            {
                try
                {
                    return await read();
                }
                catch (MqException e) when (e.Retriable && !deadline.Passed)
                {
                    await cluster.LearnBrokers();
                    await Task.Delay(deadline.AtMost(backoff.Next(e)).Timeout, cancel);
                }
            }
        }, cancel);
    }

    private static IEnumerable<uint> Leaders(List<MetadataTopic> topics)
    {
        // NOT_LEADER means that the broker's metadata is out of date.
        MqException.ThrowIfSet(topics.Find(topic => topic.Error.Code == Code.NotLeader)?.Error);
        CheckCoverage(topics, 0, []);
        return topics.SelectMany(topic => topic.Partitions).Select(each => each.Leader).Distinct();
    }

    /// <summary>
    /// Throws a retriable error unless a node has reported exactly the partitions that it leads.
    /// Otherwise a leader change could drop or repeat a partition. A very long list is null.
    /// </summary>
    private static void CheckCoverage(List<MetadataTopic> topics, uint node, List<Coverage?> pages)
    {
        var known = pages.OfType<Coverage>().ToList();
        var covered = known
            .SelectMany(page => page.Topics)
            .SelectMany(topic => topic.Partitions.Select(number => (topic.TopicId, number)))
            .ToHashSet();
        foreach (var topic in topics)
        {
            var number = 0u;
            foreach (var leader in topic.Partitions.Select(each => each.Leader))
            {
                var reported = covered.Contains((topic.TopicId, number));
                if (leader == 0 || (known.Count > 0 && (leader == node) != reported))
                {
                    throw new MqException(
                        Code.PartitionUnavailable,
                        $"topic {topic.Name} partition {number} is unavailable, "
                            + "or its leader is changing");
                }

                number++;
            }
        }
    }
}
