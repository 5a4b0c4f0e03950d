namespace PulseMQ.Leasing;

/// <summary>The partitions and subscriptions of one member id.</summary>
internal sealed class QueueSession(
    Cluster cluster,
    QueueOptions options,
    StartPositions starts,
    Inbox inbox,
    Outages<Partition> outages,
    string group,
    string memberId,
    IReadOnlyList<QueueSession> sessions)
{
    private readonly Dictionary<(Guid TopicId, uint Partition), LeaseSource> sources = [];
    private readonly Dictionary<uint, LeaseSubscription> byNode = [];

    public QueueOptions Options => options;
    public StartPositions Starts => starts;
    public Inbox Inbox => inbox;
    public Outages<Partition> Outages => outages;
    public Outages<string> CreditOutages { get; } = new(cluster, "requesting jobs for group");
    public string Group => group;
    public string MemberId => memberId;
    public IEnumerable<LeaseSource> Sources => sources.Values;

    /// <summary>The sources that no longer lease, but may still have running jobs.</summary>
    public List<LeaseSource> Revoked { get; private set; } = [];

    /// <summary>Whether it leases from several brokers, and so may decline jobs.</summary>
    public bool CanShareCredit => byNode.Count > 1;

    public LeaseSource? SourceOf(LeasedPush push) =>
        sources.GetValueOrDefault((push.TopicId, push.Partition));

    /// <summary>Keeps the broker from leasing the jobs of earlier member IDs to this one.</summary>
    public Task ReclaimEarlierJobs(Ownership ownership) =>
        Task.WhenAll(sessions
            .Where(session => session != this)
            .Select(session => session.sources.GetValueOrDefault((ownership.TopicId, ownership.Partition.Index)))
            .Select(source => source?.ExtendRunning() ?? Task.CompletedTask));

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

        Revoked = [.. sources.Keys.Except(wanted.Keys).Select(key => sources[key])];
    }

    /// <summary>
    /// Closes the subscriptions. The task ends with their responses and never fails.
    /// </summary>
    public Task Close(bool release)
    {
        var closed = Task.WhenAll(byNode.Values.Select(each => each.Close(release)).ToList());
        byNode.Clear();
        return closed.ContinueWith(done => done.Exception, TaskScheduler.Default);
    }
}
