namespace PulseMQ.Leasing;

/// <summary>The messages that are leased and not settled, and how many more are wanted.</summary>
internal sealed class Inbox(Loop loop, QueueOptions options)
{
    private const int PolledMax = 4096;

    // This many jobs can wait for their handlers' sends without using up the automatic prefetch.
    private const int SendingMax = 1024;

    // The broker rejects a shorter lease.
    private static readonly long LeaseTicksMin = TimeSpan.FromMilliseconds(100).Ticks;

    private readonly Signal arrived = new(loop);
    private readonly LinkedList<QueueMessage> waiting = new();
    private readonly HashSet<QueueMessage> working = [];

    // Jobs that have outlasted the handle timeout, until their last lease expires.
    private readonly HashSet<QueueMessage> overdue = [];

    // Jobs that have outlasted the handle timeout, until their handler or loop moves on.
    private readonly HashSet<QueueMessage> hung = [];
    private long polled;
    private int sending;

    /// <summary>Pulsed when the demand may have risen, or something is settled.</summary>
    public Signal Changed { get; } = new(loop);

    public Pace Pace { get; } = new(options.Concurrency);

    /// <summary>The offset after the highest one that each partition has delivered.</summary>
    public Dictionary<(Guid TopicId, uint Partition), long> ReceivedEnds { get; } = [];

    public Loop Loop => loop;

    public MemberStatus Status => field ??= new(loop, arrived) { InBackground = options.InBackground };

    public bool IsWorking => working.Count > 0;

    /// <summary>
    /// Whether a job is unsettled and not known to be running. That job may have thrown the
    /// exception that is closing the worker, so its attempt must count.
    /// </summary>
    public bool HasAbandonedJobs => working.Any(message => !message.InLoop);

    public long Demand =>
        hung.Count >= options.Concurrency && polled == 0 ? -waiting.Count
            : options.Prefetch is { } fixedCount ? fixedCount - working.Count - waiting.Count
            : Math.Max(options.Concurrency + Pace.Prefetch - Running - hung.Count, polled) - waiting.Count;

    private int Running => Math.Max(0, working.Count - Math.Min(sending, SendingMax));

    /// <summary>Reserves a job for a transaction. Its lease is still renewed.</summary>
    public static void Reserve(QueueMessage message, Transaction transaction)
    {
        if (message.Transaction is not null || message.Outcome is not null)
        {
            throw new MqException(
                Code.InvalidTransactionState,
                $"cannot acknowledge {message.Record}: it is settled or in another transaction");
        }

        message.Transaction = transaction;
    }

    /// <summary>Notes that the job's transaction is about to ask the broker to hold it.</summary>
    public static void Hold(QueueMessage message)
    {
        // A canceled handler may have returned early.
        if (message.IsLost)
        {
            throw LeaseEnded(message);
        }

        message.Held = true;
    }

    public List<QueueMessage> HeldOf(Settler settler) =>
        [.. working.Concat(overdue).Concat(waiting).Where(message => message.Settler == settler)];

    public void Add(QueueMessage message, TimeSpan lease)
    {
        (message.Lease, message.RenewAt) = (lease, Deadline.After(lease / 2));
        message.ArrivedAt = Deadline.Now;
        waiting.AddLast(message);
        arrived.Pulse();
    }

    public async ValueTask<List<QueueMessage>> Poll(
        int max, Deadline deadline, CancellationToken cancel)
    {
        cancel.ThrowIfCancellationRequested();
        List<QueueMessage> messages = [];
        var wanted = Math.Min(max, PolledMax);
        lock (loop.Gate)
        {
            if (Take(messages, max))
            {
                return messages;
            }

            polled += wanted;
            Changed.Pulse();
        }

        try
        {
            await arrived.Until(Served, deadline, cancel).ConfigureAwait(false);
            return messages;
        }
        finally
        {
            lock (loop.Gate)
            {
                polled -= messages.Count == 0 ? wanted : 0;
            }
        }

        bool Served()
        {
            polled -= Take(messages, max) ? wanted : 0;
            return messages.Count > 0;
        }
    }

    public Task Settle(
        QueueMessage message, Settlement outcome, TimeSpan delay = default, string reason = "", bool local = false)
    {
        lock (loop.Gate)
        {
            if (outcome != Settlement.Ack)
            {
                message.Transaction?.AbortFor(message);
            }

            if (message.Transaction is not null)
            {
                return Loop.Failed(new MqException(
                    Code.InvalidTransactionState,
                    $"cannot settle {message.Record}: an open transaction has acknowledged it"));
            }

            if (message.Conflict(outcome) is { } conflict)
            {
                return conflict;
            }

            Finish(message, outcome);
            return message.Settled ??= Send(message, outcome, delay, reason, local);
        }
    }

    public void AckLocally(QueueMessage message)
    {
        lock (loop.Gate)
        {
            if (message is { Outcome: null, Transaction: null })
            {
                Settle(message, Settlement.Ack, local: true);
            }
        }
    }

    /// <summary>Counts the jobs that only wait for their handlers' sends.</summary>
    public void AddSending(int count)
    {
        lock (loop.Gate)
        {
            sending += count;
            Changed.Pulse();
        }
    }

    public ValueTask<bool> SendsEnded() => Changed.Until(() => sending == 0);

    /// <summary>Starts a loop's next iteration. If its last job is unsettled, it nacks it and throws.</summary>
    public void MoveOn(QueueMessage job)
    {
        lock (loop.Gate)
        {
            if (job is { Outcome: null, Transaction: null, AbortReason: null, IsLost: false })
            {
                var error = MqException.Unfinished(
                    job.Record.Partition,
                    job.Record.Offset,
                    "before the next read",
                    "Add job.Ack() after your work, or use worker.HandleAsync");
                Pass(job, Settlement.Nack, error.Message);
                throw error;
            }

            Pass(job, Settlement.Nack, job.AbortReason ?? "");
        }
    }

    /// <summary>Settles a job as the worker's loop moves on, unless a transaction has it.</summary>
    public void Pass(QueueMessage message, Settlement outcome, string reason = "")
    {
        lock (loop.Gate)
        {
            if (hung.Remove(message))
            {
                Changed.Pulse();
            }

            message.Passed |= message.Outcome is null;
            if (message.Transaction is not null || message.Outcome is not null)
            {
                return;
            }

            if (outcome == Settlement.Ack && message.AbortReason is { } aborted)
            {
                Settle(message, Settlement.Nack, reason: aborted);
            }
            else
            {
                Settle(message, outcome, reason: reason, local: outcome == Settlement.Ack);
            }
        }
    }

    /// <summary>The failure is null if the transaction has committed.</summary>
    public void TransactionEnded(QueueMessage message, Exception? failure)
    {
        (message.Transaction, message.Held) = (null, false);
        if (failure is null)
        {
            Finish(message, Settlement.Ack);
            message.Settled = Task.CompletedTask;
            return;
        }

        message.AbortReason = $"{failure.GetType().Name}: {failure.Message}";
        if (message.Passed)
        {
            Settle(message, Settlement.Nack, reason: message.AbortReason);
        }
    }

    public Task Extend(QueueMessage message, TimeSpan lease)
    {
        lock (loop.Gate)
        {
            if (message.Conflict(Settlement.Extend) is { } conflict)
            {
                return conflict;
            }

            (message.Lease, message.RenewAt) = (lease, Deadline.After(lease / 2));
            return Renew(message, lease);
        }
    }

    /// <summary>After a new connection: asks for a lease that ended with the old one.</summary>
    public async Task Reclaim(QueueMessage message)
    {
        try
        {
            await Keep(message);
        }
        catch (MqException)
        {
            waiting.Remove(message);
        }
    }

    /// <summary>
    /// At half of a lease: extends it for a message that is worked on, and gives back one that
    /// waits. A worker that has become slow releases its newest jobs, as others may be idle.
    /// </summary>
    public void Tick(bool canShareCredit)
    {
        Release(message => message.RenewAt.Passed);
        foreach (var message in working.Where(m => m.HandleBy.Passed).ToList())
        {
            working.Remove(message);
            overdue.Add(message);
            if (message is { InLoop: true, Passed: false })
            {
                hung.Add(message);
            }

            Changed.Pulse();
        }

        foreach (var message in working.Where(m => m.Settler.Disconnected && HasExpired(m)))
        {
            Lose(message, "the client could not reconnect in time");
        }

        foreach (var message in overdue.Where(HasExpired).ToList())
        {
            var reason = $"it ran longer than HandleTimeout ({options.HandleTimeout})"
                + (hung.Contains(message) ? "; no job takes its place until it ends" : "");
            if (message.Held)
            {
                loop.Warn(
                    $"stopped extending the lease of {message.Record}, so it may run again unless "
                    + $"its transaction commits: {reason}");
            }

            Lose(message, reason);
        }

        foreach (var message in working.Where(m => m.RenewAt.Passed && !m.Settler.Disconnected))
        {
            Extend(message, message.Lease);
        }

        if (waiting.First?.Value is { } oldest && polled == 0)
        {
            ReleaseSurplus(oldest.ArrivedAt, canShareCredit);
        }
    }

    public void ExtendRunning(Settler settler)
    {
        foreach (var message in working.Concat(overdue))
        {
            if (message.Settler == settler && message.Renewal is not { IsCompleted: false })
            {
                Keep(message);
            }
        }
    }

    public void Release(Func<QueueMessage, bool> which)
    {
        foreach (var message in waiting.Where(which).ToList())
        {
            waiting.Remove(message);
            message.ReleaseAsync();
        }
    }

    /// <summary>Cancels the jobs that are still running once the worker has closed.</summary>
    public void LoseRunning() =>
        working.Concat(overdue).ToList().ForEach(job => Lose(job, "the worker was closed"));

    private static TimeSpan LeaseLeft(QueueMessage message) =>
        message.RenewAt.At + (message.Lease / 2) - Deadline.Now;

    private static bool HasExpired(QueueMessage message) => LeaseLeft(message) <= TimeSpan.Zero;

    private static MqException LeaseEnded(QueueMessage job) =>
        new(Code.LeaseLost, $"the lease of {job.Record} has ended");

    /// <summary>A canceled handler may return early, so a lost job must never be acked.</summary>
    private static Task Send(
        QueueMessage job, Settlement outcome, TimeSpan delay, string reason, bool deferrable = false) =>
        job.IsLost
            ? Loop.Failed(LeaseEnded(job))
            : job.Settler.Add(job.Record.Offset, job.Attempt, outcome, delay, reason, deferrable);

    /// <summary>
    /// Renews a lease. An overdue job gets only the rest of its last one, or else repeated reconnects
    /// would keep a hung job forever.
    /// </summary>
    private Task Keep(QueueMessage message) =>
        overdue.Contains(message)
            ? Renew(message, new(Math.Max(LeaseLeft(message).Ticks, LeaseTicksMin)))
            : Extend(message, message.Lease);

    private Task Renew(QueueMessage message, TimeSpan lease)
    {
        var renewal = message.Renewal = Send(message, Settlement.Extend, lease, "");
        loop.Start(() => Watch(message, renewal));
        return renewal;
    }

    private void ReleaseSurplus(TimeSpan oldestArrival, bool canShareCredit)
    {
        var now = Deadline.Now;
        Pace.Waiting(oldestArrival, now);
        var wanted = options.Prefetch ?? (options.Concurrency + Pace.Prefetch);
        if (canShareCredit && wanted <= options.Concurrency)
        {
            if (Pace.ShouldDecline(oldestArrival, now))
            {
                DeclineSurplus(now);
            }
        }
        else if (options.Prefetch is null
            && Pace.IsWarm
            && Pace.IsHoarding(-Demand, oldestArrival, now))
        {
            Release(waiting.TakeLast((int)-Demand).ToHashSet().Contains);
        }
    }

    private void DeclineSurplus(TimeSpan now)
    {
        while (waiting.Last?.Value is { } newest
            && waiting.Count + Running > options.Concurrency)
        {
            waiting.RemoveLast();
            Pace.Declined(newest.Settler.Node, now);
            Loop.Forget(Decline(newest, now));
        }
    }

    private async Task Decline(QueueMessage message, TimeSpan now)
    {
        var node = message.Settler.Node;
        await Settle(message, Settlement.Decline);
        Pace.Confirmed(node, Deadline.Now - now);
    }

    private async Task Watch(QueueMessage message, Task renewal)
    {
        try
        {
            await renewal;
        }
        catch (MqException e)
        {
            // A lease that ended with its connection may still be reclaimed.
            if (e.Code is Code.LeaseLost or Code.StaleEpoch or Code.UnknownGroup or Code.UnknownTopic
                && message.Renewal == renewal
                && !message.Settler.Disconnected
                && (working.Contains(message) || overdue.Contains(message)))
            {
                Lose(message, e.Message);
            }
        }
    }

    private void Lose(QueueMessage message, string reason)
    {
        overdue.Remove(message);

        // The broker holds a transaction's jobs without a lease, until the transaction ends.
        if (message is { IsLost: false, Held: false })
        {
            loop.Warn($"lost the lease of {message.Record}, so it may run again: {reason}");

            // CancelAsync runs the application's callbacks on another thread.
            Loop.Forget(message.LeaseLostSource.CancelAsync());
        }
    }

    private void Finish(QueueMessage message, Settlement outcome)
    {
        overdue.Remove(message);
        if (working.Remove(message))
        {
            Pace.Finished(message.Record.Value?.Length ?? 0, message.ArrivedAt, Deadline.Now);
        }

        Changed.Pulse();
        message.Outcome ??= outcome;
    }

    private bool Take(List<QueueMessage> messages, int max)
    {
        Status.ThrowPending();
        if (Status.SessionExpired)
        {
            return false;
        }

        while (messages.Count < max && waiting.First?.Value is { } message)
        {
            waiting.RemoveFirst();
            message.HandleBy = Deadline.After(options.HandleTimeout);
            Pace.ProgressAt = Deadline.Now;
            working.Add(message);
            messages.Add(message);
        }

        return messages.Count > 0;
    }
}
