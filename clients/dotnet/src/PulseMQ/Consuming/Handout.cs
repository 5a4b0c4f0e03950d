using System.Diagnostics.CodeAnalysis;

namespace PulseMQ.Consuming;

/// <summary>Hands a member's records to the application, and knows which it works on.</summary>
[SuppressMessage("Design", "CA1001", Justification = "The source has no timer or wait handle.")]
internal sealed class Handout(Loop loop, Fetcher fetcher, GroupOffsets offsets, GroupOptions options)
{
    private readonly PollLimit limit = new(options.PollInterval);

    // The partitions of the last read. A close keeps them, because a later commit still covers them.
    private readonly HashSet<OwnedPartition> lastPolled = [];
    private readonly CancellationTokenSource gaveUp = new();

    // Canceled calls that have outlasted the poll interval. They keep only their slots.
    private readonly Dictionary<Partition, HandlerCall> detached = [];
    private bool handling;
    private bool keepsTurns;
    private int sending;

    // The record that was open when a loop exited, until a commit reports it or a read starts.
    private ConsumerRecord? leftOpen;

    public Loop Loop => loop;

    public MemberStatus Status { get; } = new(loop, fetcher.Changed);

    public ReadActivity Activity { get; } = new();

    public OpenRecords Open { get; } = new(fetcher, offsets, options);

    public GroupAcks Acks => field ??= new(loop, fetcher, offsets, Open);

    /// <summary>Whether a loop of the application runs, which will come back.</summary>
    public bool Enumerating { get; set; }

    /// <summary>Whether the calling code is part of a rebalance callback.</summary>
    public AsyncLocal<bool> InsideCallback { get; } = new();

    /// <summary>Whether a callback runs.</summary>
    public bool Withheld { get; set; }

    /// <summary>Whether a partition of the last poll was lost before it was committed.</summary>
    public bool LostUncommitted => lastPolled.Any(owned => owned.Lost && owned.HasUncommitted);

    /// <summary>Canceled when a close stops waiting for a handler or a loop.</summary>
    public CancellationToken GaveUp => gaveUp.Token;

    public bool HasCalls => Activity.Calls.Count + sending > 0;

    /// <summary>Whether a close has to wait for a handler or a loop.</summary>
    public bool IsWorking =>
        !gaveUp.IsCancellationRequested
            && (HasCalls || (Enumerating && lastPolled.Any(owned => owned.Staged is not null || InLastPoll(owned))));

    /// <summary>Returns whether a record that the last poll returned from a partition is open.</summary>
    public bool InLastPoll(OwnedPartition owned) =>
        owned.IsBusy && owned.Open.HasFrom(owned.PolledFrom) && lastPolled.Contains(owned);

    public async ValueTask<List<ConsumerRecord>> Poll(
        int max, Deadline deadline, CancellationToken cancel)
    {
        cancel.ThrowIfCancellationRequested();
        List<ConsumerRecord> records = [];
        try
        {
            lock (loop.Gate)
            {
                max = Math.Min(max, limit.Next());
                StartRead(options.AutoMark ? lastPolled : null);
                if (TakeForPoll(records, max))
                {
                    return records;
                }

                Activity.BeginRead();
            }

            await WaitForPoll(records, max, deadline, cancel).ConfigureAwait(false);
            return records;
        }
        catch (PartitionException gap) when (!gap.Stopped)
        {
            await CommitGap(gap, cancel).ConfigureAwait(false);
            throw;
        }
    }

    /// <summary>Commits past a gap. If that fails, the periodic or final commit covers the gap.</summary>
    public async Task CommitGap(PartitionException gap, CancellationToken cancel) =>
        await loop.Run(() => offsets.CommitGap(gap.Partition), cancel)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

    /// <summary>Reserves the consumer for a handler loop, whose start counts as a read.</summary>
    public void BeginHandling(bool keepTurns)
    {
        lock (loop.Gate)
        {
            if (Enumerating)
            {
                throw new InvalidOperationException("Another loop is already reading this consumer.");
            }

            StartRead([.. offsets.Active()]);
            limit.Returned(0);
            (handling, keepsTurns) = (true, keepTurns);
        }
    }

    /// <summary>Ends a handler loop, once its calls' sends have ended.</summary>
    public async Task EndHandling()
    {
        await fetcher.Changed.Until(() => sending == 0).ConfigureAwait(false);
        lock (loop.Gate)
        {
            handling = false;
        }
    }

    /// <summary>Starts a call with the records of a partition that has no running call, if there are any.</summary>
    public HandlerCall? TryBeginCall(int max, CancellationToken stop)
    {
        // Checked under the gate, so that a failed call's records start no second call.
        stop.ThrowIfCancellationRequested();
        Activity.LoopStopped = stop;
        List<ConsumerRecord> records = new(1);
        if (!Take(records, Math.Min(max, limit.Current), forHandler: true))
        {
            return null;
        }

        var owned = offsets.Owned[records[0].Partition];
        owned.Deliver(records, 0, Deadline.Never, collect: !options.AutoMark);
        var call = owned.Call = new(owned, records);
        Activity.Calls.Add(call);
        return call;
    }

    /// <summary>Waits until a call can start.</summary>
    public async Task<HandlerCall> BeginCall(int max, CancellationToken stop)
    {
        lock (loop.Gate)
        {
            Activity.BeginRead();
        }

        HandlerCall? call = null;
        try
        {
            await fetcher.Changed.Until(() => (call = TryBeginCall(max, stop)) is not null, cancel: stop)
                .ConfigureAwait(false);
            return call!;
        }
        finally
        {
            lock (loop.Gate)
            {
                Activity.EndRead();
            }
        }
    }

    /// <summary>Keeps commits from passing a call's records while its sends are pending.</summary>
    public LinkedListNode<SendingCall> AwaitSends(HandlerCall call)
    {
        var first = call.Owned.Open.FirstFrom(call.FirstOffset);
        var held = call.Counts && first?.Offset < call.NextOffset ? first : null;
        sending++;
        return call.Owned.Sending.AddLast(new SendingCall(call.Owned, call.Sends!, call.FirstOffset, held));
    }

    /// <summary>Frees a partition for its next call, because the handler has returned or thrown.</summary>
    public void EndCall(HandlerCall call, bool succeeded)
    {
        var (owned, took) = (call.Owned, Deadline.Now - call.StartedAt);
        (owned.Call, call.Records) = (null, null);
        Activity.Touch();
        Activity.Calls.Remove(call);
        if (detached.Count > 0 && detached.GetValueOrDefault(owned.Partition) == call)
        {
            detached.Remove(owned.Partition);
            fetcher.Changed.Pulse();
            return;
        }

        limit.After(call.Count, took);
        if (keepsTurns)
        {
            fetcher.AddHandlerTime(owned.Partition, took);
        }

        fetcher.Release(owned.Partition);
        if (succeeded && call.Counts)
        {
            Finish(owned, call.FirstOffset, call.NextOffset);
        }

        Open.GiveBackFailed(owned);
    }

    /// <summary>Lets commits pass a call's records if its sends are stored, and otherwise gives them back.</summary>
    public void EndSends(LinkedListNode<SendingCall> call, bool stored)
    {
        var owned = call.Value.Owned;
        owned.Sending.Remove(call);
        sending--;
        if (!stored && call.Value.Held is { } held)
        {
            owned.FailedAt = OwnedPartition.Earlier(held, owned.FailedAt);
        }

        Open.GiveBackFailed(owned);
        fetcher.Changed.Pulse();
    }

    /// <summary>Waits for the sends of the calls that have returned by now.</summary>
    public async ValueTask SendsEnded(CancellationToken cancel)
    {
        List<LinkedListNode<SendingCall>> calls = [];
        lock (loop.Gate)
        {
            foreach (var owned in offsets.Owned.Values.Where(each => each.Sending.Count > 0))
            {
                for (var call = owned.Sending.Last; call is not null; call = call.Previous)
                {
                    calls.Add(call);
                }
            }
        }

        foreach (var call in calls)
        {
            await fetcher.Changed.Until(() => call.List is null, cancel: cancel).ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Frees the partitions of canceled calls that are overdue, because they may never return. A
    /// partition's second such call keeps it, so a message that always hangs takes only two slots.
    /// </summary>
    public void DetachOverdueCalls(TimeSpan interval)
    {
        foreach (var call in Activity.Calls)
        {
            if (call is { IsCanceled: true, Owned.Lost: true }
                && Deadline.Now - call.StartedAt > interval
                && detached.TryAdd(call.Owned.Partition, call))
            {
                limit.After(call.Count, Deadline.Now - call.StartedAt);
                fetcher.Release(call.Owned.Partition);
            }
        }
    }

    /// <summary>Returns whether a partition has a second call besides an overdue one.</summary>
    public bool IsBlocked(Partition partition) =>
        Activity.Calls.Count(call => call.Owned.Partition == partition) > 1;

    /// <summary>Returns whether a record is from an overdue call, which a newer one may repeat.</summary>
    public bool IsOverdue(ConsumerRecord record) =>
        detached.Count > 0
            && detached.TryGetValue(record.Partition, out var call)
            && call.Records!.Contains<object>(record, ReferenceEqualityComparer.Instance);

    /// <summary>Cancels the calls, because a close has stopped waiting for them.</summary>
    public void GiveUp()
    {
        // The calls of partitions that are no longer owned were canceled when those were lost.
        foreach (var owned in offsets.Owned.Values)
        {
            owned.CancelCalls();
        }

        Loop.Forget(gaveUp.CancelAsync());
    }

    /// <summary>
    /// Finishes consecutive records. An abort has already given its records back, so they are
    /// finished only by a mark. A mark also lets commits pass the earlier successful handler calls.
    /// </summary>
    public void Ack(ConsumerRecord first, int count, bool mark = false)
    {
        if (offsets.Owned.TryGetValue(first.Partition, out var owned)
            && (!owned.NeedsRewind || (mark && owned is { Staged: null, MaybeCommitted: null }))
            && !IsOverdue(first)
            && owned.AckEnd(first, count) is var next
            && next > first.Offset)
        {
            owned.AllowCommit(mark ? 0 : first.Offset, next);
            Finish(owned, first.Offset, next);
        }
    }

    /// <summary>
    /// Acks the last read for a commit, and throws if a record of an earlier read is open. A callback
    /// acks nothing, because the application may still be processing that read. The commit also
    /// covers the handler calls that have returned, once their sends are stored.
    /// </summary>
    public void AckLastRead()
    {
        Activity.Touch();
        if (!handling && offsets.Active().Find(HasEarlierRead) is { } behind)
        {
            throw Open.Fail(behind, "before a commit of later messages");
        }

        foreach (var owned in InsideCallback.Value ? [] : lastPolled.Where(each => !each.NeedsRewind))
        {
            Finish(owned, owned.PolledFrom, long.MaxValue);
        }

        offsets.Active().ForEach(owned => owned.AllowCommit(0, owned.Processed.Offset));

        bool HasEarlierRead(OwnedPartition owned) =>
            owned.IsBusy && (!lastPolled.Contains(owned) || owned.Open.HasBelow(owned.PolledFrom));
    }

    /// <summary>In a handler, throws unless a commit will cover the call's own records.</summary>
    public void CheckOwnCall()
    {
        if (HandlerSends.Current is not { } sends
            || Activity.Calls.FirstOrDefault(each => each.Sends == sends) is not { Owned: var owned } call)
        {
            return;
        }

        if (owned.Lost && owned.Committed < call.NextOffset)
        {
            throw new MqException(Code.StaleEpoch, $"the consumer no longer owns {owned.Partition}");
        }

        if (owned is { Lost: false, NeedsRewind: false } && owned.UnfinishedBelow(call.NextOffset) is { } offset)
        {
            Open.GiveBack(owned);
            throw MqException.Unfinished(
                owned.Partition,
                offset,
                "before its handler's commit",
                "Add consumer.Ack(record) before CommitAsync, or just return from the handler");
        }
    }

    /// <summary>Throws once if a loop has exited without acking its record.</summary>
    public void CheckLoopExit()
    {
        if (leftOpen is { } record && !InsideCallback.Value)
        {
            leftOpen = null;
            throw Open.Unfinished(record.Partition, record.Offset, "before its loop exited");
        }
    }

    /// <summary>Ends a loop, and redelivers its record unless it was acked.</summary>
    public void Leave(ConsumerRecord? record)
    {
        if (record is not null)
        {
            leftOpen = Open.GiveBack(record) ? record : null;
            lastPolled.Clear();
        }

        Enumerating = false;
        fetcher.Changed.Pulse();
    }

    private void Finish(OwnedPartition owned, long from, long next)
    {
        if (owned.Finish(from, next))
        {
            Open.Backoff.Reset();
        }

        if (owned.Revoking || Status.Closed)
        {
            fetcher.Changed.Pulse();
        }
    }

    /// <summary>Starts a read, which fails if any of the given partitions has an open record.</summary>
    private void StartRead(HashSet<OwnedPartition>? mustBeFinished)
    {
        if (handling)
        {
            throw new InvalidOperationException(
                "A handler is already running on this consumer. To process partitions in parallel, "
                + "set Concurrency.");
        }

        if (Activity.IsReading)
        {
            throw new InvalidOperationException("Another task is already polling this consumer.");
        }

        OwnedPartition? unfinished = null;
        if (mustBeFinished is not null && !Status.Closed)
        {
            foreach (var owned in mustBeFinished)
            {
                unfinished ??= owned.IsBusy ? owned : null;
            }
        }

        leftOpen = null;
        lastPolled.Clear();
        Open.Backoff.StartRead();
        Activity.Touch();
        fetcher.Changed.Pulse();
        if (unfinished is not null)
        {
            throw Open.Fail(unfinished, "before the next read");
        }
    }

    private async Task WaitForPoll(List<ConsumerRecord> records, int max, Deadline deadline, CancellationToken cancel)
    {
        try
        {
            Deadline wakeAt;
            do
            {
                // Nothing signals that a pause has ended, or that an open record is overdue.
                lock (loop.Gate)
                {
                    wakeAt = deadline.NoLaterThan(Open.Backoff.IsPausing ? Open.Backoff.End : Open.NextDue);
                }
            }
            while (!await fetcher.Changed.Until(() => TakeForPoll(records, max), wakeAt, cancel).ConfigureAwait(false)
                && !deadline.Passed);
        }
        finally
        {
            lock (loop.Gate)
            {
                Activity.EndRead();
            }
        }
    }

    private bool TakeForPoll(List<ConsumerRecord> records, int max)
    {
        if (!Status.Closed)
        {
            if (Open.Backoff.IsPausing)
            {
                return false;
            }

            Open.ThrowIfOverdue();
        }

        if (!Take(records, max, forHandler: false))
        {
            return false;
        }

        limit.Returned(records.Count);
        var due = Open.Stamp();
        for (var index = 0; index < records.Count;)
        {
            var owned = offsets.Owned[records[index].Partition];
            if (lastPolled.Add(owned))
            {
                owned.PolledFrom = records[index].Offset;
            }

            index = owned.Deliver(records, index, due);
        }

        return true;
    }

    /// <summary>Takes up to max records for a poll, or one partition's records for a handler.</summary>
    private bool Take(List<ConsumerRecord> records, int max, bool forHandler)
    {
        Status.ThrowPending();
        try
        {
            return !Withheld
                && !Status.SessionExpired
                && Acks.Rewind()
                && (forHandler ? fetcher.TakeAndReserve(records, max, keepsTurns) : fetcher.Take(records, max));
        }
        catch (PartitionException gap) when (gap.Next is { } next)
        {
            offsets.Owned[gap.Partition].ContinueAt(next);
            throw;
        }
        catch (PartitionException e) when (!e.Temporary && !e.NeedsSeek)
        {
            Status.Fail(e);
            throw;
        }
    }
}
