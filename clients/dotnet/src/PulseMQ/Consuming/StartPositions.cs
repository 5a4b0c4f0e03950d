namespace PulseMQ.Consuming;

/// <summary>
/// Where a group starts in a partition without a committed offset. With "latest", a partition that
/// was created after the member started is read from the beginning, since all its messages are new.
/// </summary>
internal sealed class StartPositions(Cluster cluster, Position start)
{
    private readonly Dictionary<string, (Guid Id, int Partitions)> firstSeen = [];

    public void TopicIsMissing(string name) => firstSeen.TryAdd(name, default);

    /// <summary>Call this for every assigned partition, so that each topic is seen early.</summary>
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
