namespace PulseMQ.Leasing;

/// <summary>
/// Follows the assignments of a queue group. The session of a former member id stays until nothing
/// is left to settle under it.
/// </summary>
internal sealed class QueueMember
{
    private readonly Cluster cluster;
    private readonly QueueOptions options;
    private readonly JoinGroupRequest join;
    private readonly StartPositions starts;
    private readonly Outages<string> groupOutages;
    private readonly Outages<Partition> leaseOutages;
    private readonly List<QueueSession> sessions = [];
    private Membership? membership;
    private Task departure = Task.CompletedTask;
    private Assignment? assignment;
    private Task? leaving;
    private bool paused;
    private bool closing;

    public QueueMember(Cluster cluster, JoinGroupRequest join, QueueOptions options)
    {
        (this.cluster, this.options, this.join) = (cluster, options, join);
        Inbox = new(cluster.Loop, options);
        starts = new(cluster, options.Start);
        groupOutages = new(cluster, "participating in group");
        leaseOutages = new(cluster, "leasing from");
        cluster.Register(this, deadline => Close(deadline, false), options.SessionTimeout);
        cluster.Loop.Start(Tick);
    }

    public Inbox Inbox { get; }

    /// <summary>Returns an error that is keeping the worker from some of its jobs, if any.</summary>
    public MqException? CurrentFault()
    {
        lock (cluster.Loop.Gate)
        {
            var causes = assignment?.Partitions.Select(each => leaseOutages.CauseOf(each.Partition));
            return groupOutages.CauseOf(join.Group) ?? causes?.FirstOrDefault(e => e is not null);
        }
    }

    public void Pause(bool pause)
    {
        lock (cluster.Loop.Gate)
        {
            paused = pause;
            Assigned(assignment);
        }
    }

    public async Task Close(Deadline deadline, bool waitForApplication)
    {
        if (!closing)
        {
            AppDomain.CurrentDomain.ProcessExit += ReleaseAtExit;
        }

        closing = true;
        Assigned(assignment);
        Inbox.Status.Close();
        await Inbox.Changed.Until(
            () => !waitForApplication || !Inbox.IsWorking || leaving is not null, deadline);
        await (leaving ??= Leave(deadline));
    }

    /// <summary>Releases the running jobs if the process exits during a close.</summary>
    private void ReleaseAtExit(object? sender, EventArgs e) =>
        cluster.Loop.Run(() => Close(Deadline.After(Deadline.Grace), false))
            .Wait(Deadline.ExitTimeout);

    private async Task Leave(Deadline deadline)
    {
        await Inbox.Changed.Until(
            () => sessions.SelectMany(session => session.Sources).All(source => source.IsDrained),
            deadline.AtLeast(Deadline.Grace));
        if (sessions.SelectMany(session => session.Sources).Any(source => source.IsSettling))
        {
            cluster.Loop.Warn(
                $"a worker of group {join.Group} has closed before the broker confirmed its " +
                "outcomes; those jobs may run again");
        }

        // The broker releases the jobs that are still running or in transit.
        var release = !Inbox.HasAbandonedJobs;
        var closed = Task.WhenAll(sessions.ConvertAll(s => s.Close(release)));
        await Task.WhenAny(closed, Task.Delay(Deadline.Grace));
        Inbox.LoseRunning();
        await (membership?.Leave(false, deadline) ?? departure);
        AppDomain.CurrentDomain.ProcessExit -= ReleaseAtExit;
        cluster.Unregister(this);
    }

    private void Assigned(Assignment? next)
    {
        assignment = next;
        var active = paused || closing ? null : next;
        if (active is not null && !sessions.Any(session => session.MemberId == active.MemberId))
        {
            sessions.Add(
                new(cluster, options, starts, Inbox, leaseOutages, join.Group, active.MemberId, sessions));
        }

        sessions.ForEach(s => s.Want(s.MemberId == active?.MemberId ? active.Partitions : []));
        Inbox.Release(_ => active is null);
        next?.Applied();
    }

    /// <summary>Joins the group, and leaves it once an error has ended the worker.</summary>
    private void FollowStatus()
    {
        var ended = Inbox.Status.Failure is not null;
        if (membership is null && !ended && !closing)
        {
            membership = new(cluster, join, starts, Assigned, Inbox.Status, groupOutages);
            cluster.Loop.Start(membership.Run);
        }
        else if (membership is not null && ended)
        {
            Assigned(null);
            departure = membership.Leave(false, Deadline.Never);
            membership = null;
        }
    }

    private async Task Tick()
    {
        while (leaving is null)
        {
            FollowStatus();
            Inbox.Tick(sessions is [.., { CanShareCredit: true }]);
            foreach (var source in sessions.SelectMany(session => session.Revoked))
            {
                source.Tick();
            }

            foreach (var former in sessions.FindAll(s => s.MemberId != assignment?.MemberId))
            {
                if (former.Sources.All(source => source.IsDrained && !source.HoldsMessages))
                {
                    _ = former.Close(release: false);
                    sessions.Remove(former);
                }
            }

            await Task.Delay(25);
        }
    }
}
