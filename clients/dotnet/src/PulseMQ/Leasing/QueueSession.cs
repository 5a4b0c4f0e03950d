namespace PulseMQ.Leasing;

/// <summary>The partitions and subscriptions of one member id.</summary>
internal sealed class QueueSession(
    Cluster cluster, QueueOptions options, Inbox inbox, string group, string memberId)
{
    private readonly Dictionary<(Guid TopicId, uint Partition), LeaseSource> sources = [];
    private readonly Dictionary<uint, LeaseSubscription> byNode = [];

    public QueueOptions Options => options;
    public Inbox Inbox => inbox;
    public string Group => group;
    public string MemberId => memberId;
    public IEnumerable<LeaseSource> Sources => sources.Values;

    public LeaseSource? SourceOf(LeasedPush push) =>
        sources.GetValueOrDefault((push.TopicId, push.Partition));

    public LeaseSubscription SubscriptionAt(Connection leader) =>
        byNode.GetValueOrDefault(leader.Hello.NodeId) is { IsOpen: true } open
            ? open
            : byNode[leader.Hello.NodeId] = new(leader, this);

    public void Want(IEnumerable<Ownership> partitions)
    {
        var wanted = partitions.ToDictionary(each => (each.TopicId, each.Partition.Index));
        foreach (var key in wanted.Keys.Except(sources.Keys).ToList())
        {
            sources[key] = new(cluster, this, wanted[key]);
        }

        foreach (var (key, source) in sources)
        {
            source.Want(wanted.GetValueOrDefault(key));
        }
    }

    public void Close()
    {
        foreach (var subscription in byNode.Values)
        {
            Loop.Forget(subscription.Close());
        }

        byNode.Clear();
    }
}
