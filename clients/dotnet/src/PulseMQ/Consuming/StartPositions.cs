namespace PulseMQ.Consuming;

/// <summary>
/// Where a group starts in a partition without a committed offset. With "latest", a partition that
/// was created after the member started is read from the beginning, since all its messages are new.
/// </summary>
internal sealed class StartPositions(Cluster cluster, Position start)
{
    private readonly Dictionary<string, (Guid Id, int Partitions)> firstSeen = [];

    /// <summary>Notes which partitions exist, before the member first joins.</summary>
    public async Task Survey(IEnumerable<string> topics)
    {
        foreach (var name in start == Position.Latest ? topics.Except([.. firstSeen.Keys]) : [])
        {
            try
            {
                // Unlike METADATA, this request never creates the topic.
                var request = new DescribeTopicRequest { Name = name, TopicId = Guid.Empty };
                var topic = await cluster.CallAny<DescribeTopicResponse>(request.Write);
                firstSeen.TryAdd(name, (topic.TopicId, topic.Partitions.Count));
            }
            catch (MqException e) when (e.Code == Code.UnknownTopic)
            {
                firstSeen.TryAdd(name, default);
            }
        }
    }

    /// <summary>A topic that matches a pattern is first seen when it is assigned.</summary>
    public async ValueTask<Position> Of(Ownership ownership)
    {
        if (start != Position.Latest)
        {
            return start;
        }

        var (name, number) = ownership.Partition;
        if (!firstSeen.ContainsKey(name))
        {
            var topic = await cluster.Metadata.Refresh(name);
            firstSeen.TryAdd(name, (topic.Id, topic.Leaders.Length));
        }

        var (id, partitions) = firstSeen[name];
        return id == ownership.TopicId && number < partitions ? start : Position.Earliest;
    }
}
