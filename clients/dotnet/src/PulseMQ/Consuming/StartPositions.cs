namespace PulseMQ.Consuming;

/// <summary>
/// Where a group starts in a partition without a committed offset. With "latest", a partition that
/// was created after the member started is read from the beginning, since all its messages are new.
/// </summary>
internal sealed class StartPositions(Cluster cluster, Position start)
{
    private readonly Dictionary<string, (Guid Id, int Partitions)> firstSeen = [];
    private bool surveyed;

    /// <summary>Notes which partitions exist, before the member first joins.</summary>
    public async Task Survey(JoinGroupRequest join)
    {
        if (start == Position.Latest && !surveyed)
        {
            await SurveyNamed(join.Topics);
            foreach (var topic in join.Pattern == "" ? [] : await new Admin(cluster).Topics(null))
            {
                firstSeen.TryAdd(topic.Name, (topic.TopicId, topic.Partitions.Count));
            }

            surveyed = true;
        }
    }

    public Position Of(Ownership ownership)
    {
        var (id, partitions) = firstSeen.GetValueOrDefault(ownership.Partition.Topic);
        var existed = id == ownership.TopicId && ownership.Partition.Number < partitions;
        return start == Position.Latest && !existed ? Position.Earliest : start;
    }

    private async Task SurveyNamed(IEnumerable<string> topics)
    {
        foreach (var name in topics.Except([.. firstSeen.Keys]))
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
}
