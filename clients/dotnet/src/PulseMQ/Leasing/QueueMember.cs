namespace PulseMQ.Leasing;

/// <summary>
/// Follows the assignments of a queue group. The session of a former member id stays until nothing
/// is left to settle under it.
/// </summary>
internal sealed class QueueMember
{
    private readonly Cluster cluster;
    private readonly QueueOptions options;
    private readonly string group;
    private readonly StartPositions starts;
    private readonly Membership membership;
    private readonly List<QueueSession> sessions = [];
    private Assignment? assignment;
    private Task? leaving;
    private bool paused;
    private bool closing;

    public QueueMember(Cluster cluster, JoinGroupRequest join, QueueOptions options)
    {
        (this.cluster, this.options, group) = (cluster, options, join.Group);
        Inbox = new(cluster.Loop, options);
        starts = new(cluster, options.Start);
        membership = new(cluster, join, starts, Assigned, Inbox.End);
        cluster.Register(this, deadline => Close(deadline, false), options.SessionTimeout);
        cluster.Loop.Start(membership.Run);
        cluster.Loop.Start(Tick);
    }

    public Inbox Inbox { get; }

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
        Inbox.End(MqException.Closed("consumer"));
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

        // The broker releases the jobs that are still running or in transit.
        var release = !Inbox.HasAbandonedJobs;
        var closed = Task.WhenAll(sessions.ConvertAll(s => s.Close(release)));
        await Task.WhenAny(closed, Task.Delay(Deadline.Grace));
        Inbox.LoseRunning();
        await membership.Leave(false, deadline);
        AppDomain.CurrentDomain.ProcessExit -= ReleaseAtExit;
        cluster.Unregister(this);
    }

    private void Assigned(Assignment? next)
    {
        assignment = next;
        var active = paused || closing ? null : next;
        if (active is not null && !sessions.Any(session => session.MemberId == active.MemberId))
        {
            sessions.Add(new(cluster, options, starts, Inbox, group, active.MemberId));
        }

        sessions.ForEach(s => s.Want(s.MemberId == active?.MemberId ? active.Partitions : []));
        Inbox.Release(_ => active is null);
        next?.Applied();
    }

    private async Task Tick()
    {
        while (leaving is null)
        {
            Inbox.Tick();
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
