namespace PulseMQ.Leasing;

/// <summary>
/// The subscription of one member id at one leader. It keeps its credit at the demand.
/// </summary>
internal sealed class LeaseSubscription
{
    private readonly Connection leader;
    private readonly QueueSession session;
    private readonly Task<ulong> id;
    private long credit;
    private bool closed;

    public LeaseSubscription(Connection leader, QueueSession session)
    {
        (this.leader, this.session) = (leader, session);
        var request = Request(0) with { Group = session.Group, MemberId = session.MemberId };
        id = leader.Subscribe<LeaseResponse>(request.Write, Pushed, Ended);
        Loop.Forget(Grant());
    }

    public bool IsOpen => leader.IsOpen && !id.IsFaulted && !closed;

    public uint Node => leader.Hello.NodeId;

    public async Task Add(Ownership ownership, long startOffset)
    {
        var added = new LeasePartition
        {
            TopicId = ownership.TopicId,
            Partition = ownership.Partition.Index,
            LeaderEpoch = Cluster.NoEpoch,
            OwnerEpoch = ownership.Epoch,
            StartOffset = startOffset,
            ReceivedEnd = session.Inbox.ReceivedEnds.GetValueOrDefault(
                (ownership.TopicId, ownership.Partition.Index), 1),
        };
        var answer = await Send(Request(await id) with { Add = [added] });
        MqException.ThrowIfSet(answer.Errors is [var refused] ? refused.Error : null);
    }

    public async Task Remove(Ownership ownership)
    {
        var removed = new TopicPartition
        {
            TopicId = ownership.TopicId,
            Partition = ownership.Partition.Index,
        };
        await Send(Request(await id) with { Remove = [removed] });
    }

    public async Task Close(bool release)
    {
        closed = true;
        session.Inbox.Changed.Pulse();
        leader.Unsubscribe(await id);
        await Send(Request(await id) with { Close = true, Release = release });
    }

    private async Task Grant()
    {
        var (inbox, backoff) = (session.Inbox, Backoff.Reconnect());
        var request = Request(await id);

        // The leases of an earlier connection are reclaimed before any credit is granted. A
        // partition that has not joined this subscription in time probably has another leader.
        await inbox.Changed.Until(
            () => !session.Sources.Any(source => source.IsReclaiming),
            Deadline.After(Deadline.Grace));
        await inbox.Changed.Until(() => !session.Sources.Any(s => s.IsReclaimingIn(this)));
        while (IsOpen)
        {
            var more = inbox.Demand - credit;
            if (more <= 0)
            {
                await inbox.Changed.Next();
                continue;
            }

            if (inbox.Pace.GrantDelay(Node, Deadline.Now) is { Ticks: > 0 } delay)
            {
                await inbox.Changed.Until(() => !IsOpen, Deadline.After(delay));
                continue;
            }

            try
            {
                credit += more;
                var sent = Deadline.Now;
                await Send(request with { CreditRecords = (uint)more });
                inbox.Pace.Responded(Node, sent, Deadline.Now);
                session.CreditOutages.Ended(session.Group);
                backoff.Reset();
            }
            catch (MqException e)
            {
                credit -= more;
                if (IsOpen)
                {
                    session.CreditOutages.Retrying(session.Group, e, backoff);
                }

                await Task.Delay(backoff.Next(e));
            }
        }
    }

    private void Pushed(Frame frame)
    {
        var push = frame.As<LeasedPush>();
        credit -= push.Leases.Sum(range => range.NextOffset - range.BaseOffset);
        session.SourceOf(push)?.Leased(this, push);
        session.Inbox.Changed.Pulse();
    }

    private void Ended(MqException failure)
    {
        foreach (var source in session.Sources)
        {
            source.Detach(this, failure);
        }

        session.Inbox.Changed.Pulse();
    }

    private async Task<LeaseResponse> Send(LeaseRequest request)
    {
        try
        {
            return await leader.Call<LeaseResponse>(request.Write);
        }
        catch (MqException e) when (e.Code == Code.UnknownSubscription && !closed)
        {
            // The partitions move to a new subscription, as after a lost connection.
            Loop.Forget(Close(release: false));
            Ended(new(ErrorKind.Connection, "the subscription has ended", e));
            throw;
        }
    }

    private LeaseRequest Request(ulong subscription) =>
        new()
        {
            Subscription = subscription,
            Group = "",
            MemberId = "",
            Add = [],
            Remove = [],
            CreditRecords = 0,
            AckTimeoutMs = (uint)(session.Options.AckTimeout?.TotalMilliseconds ?? 0),
            Close = false,
            Workers = (uint)session.Options.Concurrency,
        };
}
