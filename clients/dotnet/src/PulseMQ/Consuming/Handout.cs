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
    private Action<HandlerCall>? onDetached;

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
        Deadline due;
        lock (loop.Gate)
        {
            max = Math.Min(max, limit.Next());
            limit.Returned(0);
            StartRead(options.AutoMark ? lastPolled : null);
            Activity.BeginRead();
            due = Open.NextDue;
        }

        List<ConsumerRecord> records = [];
        try
        {
            // A waiting read wakes up when an open record may be overdue.
            var take = () => TakeForPoll(records, max);
            while (!await Read(take, due.At < deadline.At ? due : deadline, cancel).ConfigureAwait(false)
                && !deadline.Passed)
            {
                lock (loop.Gate)
                {
                    due = Open.NextDue;
                }
            }

            return records;
        }
        finally
        {
            lock (loop.Gate)
            {
                limit.Returned(records.Count);
                Activity.EndRead();
            }
        }
    }

    /// <summary>Reserves the consumer for a handler loop, whose start counts as a read.</summary>
    public void BeginHandling(Action<HandlerCall> whenDetached, bool keepTurns)
    {
        lock (loop.Gate)
        {
            if (Enumerating)
            {
                throw new InvalidOperationException("Another loop is already reading this consumer.");
            }

            StartRead([.. offsets.Active()]);
            limit.Returned(0);
            (handling, onDetached, keepsTurns) = (true, whenDetached, keepTurns);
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

    /// <summary>Waits for the records of a partition that has no running call.</summary>
    public async ValueTask<HandlerCall> BeginCall(Func<Partition, int> limitOf, CancellationToken stop)
    {
        lock (loop.Gate)
        {
            Activity.LoopStopped = stop;
            Activity.BeginRead();
        }

        HandlerCall? call = null;
        try
        {
            await Read(() => (call = TakeForCall(limitOf, stop)) is not null, Deadline.Never, stop)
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

    /// <summary>Frees a partition for its next call, because the handler has returned or thrown.</summary>
    public void HandlerEnded(HandlerCall call)
    {
        var owned = call.Owned;
        (owned.Call, call.Records) = (null, null);
        Activity.Touch();
        Activity.Calls.Remove(call);
        if (detached.Count > 0 && detached.GetValueOrDefault(owned.Partition) == call)
        {
            detached.Remove(owned.Partition);
            fetcher.Changed.Pulse();
            return;
        }

        if (keepsTurns)
        {
            fetcher.AddHandlerTime(owned.Partition, Deadline.Now - call.StartedAt);
        }

        fetcher.Release(owned.Partition);
    }

    /// <summary>Keeps a call's records open while its sends are pending.</summary>
    public void AwaitSends(HandlerCall call)
    {
        call.Owned.Sending.Add(call);
        sending++;
    }

    /// <summary>
    /// Finishes a successful call's records. Those of a failed call are given back when the
    /// partition's last call ends.
    /// </summary>
    public void EndCall(HandlerCall call, bool succeeded)
    {
        var owned = call.Owned;
        if (owned.Sending.Remove(call))
        {
            sending--;
            fetcher.Changed.Pulse();
        }

        if (succeeded && call.Counts)
        {
            owned.Finish(call.FirstOffset, call.NextOffset);
        }

        if (owned is { Call: null, Sending.Count: 0 })
        {
            Open.GiveBack(owned);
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
                onDetached?.Invoke(call);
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
        foreach (var call in Activity.Calls.Concat(offsets.Owned.Values.SelectMany(owned => owned.Sending)))
        {
            call.Cancel();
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
            && !IsOverdue(first))
        {
            owned.AllowCommit(mark ? 0 : first.Offset, first.Offset + count);
            Finish(owned, first.Offset, first.Offset + count);
        }
    }

    /// <summary>
    /// Acks the last read for a commit, and throws if a record of an earlier read is open. A callback
    /// acks nothing, because the application may still be processing that read. The commit also
    /// covers the handler calls that have succeeded.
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

    /// <summary>
    /// In a handler, throws unless a commit will cover the call's own records. It first waits for the
    /// sends of the partition's earlier calls.
    /// </summary>
    public async ValueTask CheckOwnCall(CancellationToken cancel)
    {
        HandlerCall? call;
        lock (loop.Gate)
        {
            call = HandlerSends.Current is { } sends
                ? Activity.Calls.FirstOrDefault(each => each.Sends == sends)
                : null;
        }

        if (call is not { Owned: var owned })
        {
            return;
        }

        await fetcher.Changed.Until(() => !owned.Sending.Any(each => each != call), cancel: cancel)
            .ConfigureAwait(false);
        lock (loop.Gate)
        {
            if (owned.Lost && owned.Committed < call.NextOffset)
            {
                throw new MqException(Code.StaleEpoch, $"the consumer no longer owns {owned.Partition}");
            }

            if (owned.IsBusy && owned.Open.HasBelow(call.NextOffset))
            {
                var error = MqException.Unfinished(
                    owned.Partition,
                    owned.FirstOpen.Offset,
                    "before its handler's commit",
                    "Add consumer.Ack(record) before CommitAsync, or just return from the handler");
                Open.GiveBack(owned);
                throw error;
            }
        }
    }

    /// <summary>Ends a loop, and redelivers its record unless it was acked.</summary>
    public void Leave(ConsumerRecord? record)
    {
        if (record is not null)
        {
            Open.GiveBack(record);
            lastPolled.Clear();
        }

        Enumerating = false;
        fetcher.Changed.Pulse();
    }

    private void Finish(OwnedPartition owned, long from, long next)
    {
        owned.Finish(from, next);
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

        lastPolled.Clear();
        fetcher.Changed.Pulse();
        if (unfinished is not null)
        {
            Activity.Touch();
            throw Open.Fail(unfinished, "before the next read");
        }
    }

    private async ValueTask<bool> Read(Func<bool> take, Deadline deadline, CancellationToken cancel)
    {
        try
        {
            return await fetcher.Changed.Until(take, deadline, cancel).ConfigureAwait(false);
        }
        catch (PartitionException gap) when (!gap.Stopped)
        {
            // If this commit fails, the periodic or final commit covers the gap.
            await loop.Run(() => offsets.CommitGap(gap.Partition), cancel)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            throw;
        }
    }

    private bool TakeForPoll(List<ConsumerRecord> records, int max)
    {
        if (!Status.Closed)
        {
            Open.ThrowIfOverdue();
        }

        if (!Take(records, max, null))
        {
            return false;
        }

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

    private HandlerCall? TakeForCall(Func<Partition, int> limitOf, CancellationToken stop)
    {
        // Checked under the gate, so that a failed call's records start no second call.
        stop.ThrowIfCancellationRequested();
        List<ConsumerRecord> records = [];
        if (!Take(records, 0, limitOf))
        {
            return null;
        }

        var owned = offsets.Owned[records[0].Partition];
        owned.Deliver(records, 0, Deadline.Never, collect: !options.AutoMark);
        var call = owned.Call = new(owned, records);
        Activity.Calls.Add(call);
        return call;
    }

    /// <summary>Takes up to max records for a poll, or one partition's records for a handler.</summary>
    private bool Take(List<ConsumerRecord> records, int max, Func<Partition, int>? limitOf)
    {
        Status.ThrowPending();
        try
        {
            return !Withheld
                && !Status.SessionExpired
                && Acks.Rewind()
                && (limitOf is null ? fetcher.Take(records, max) : fetcher.TakeAndReserve(records, limitOf, keepsTurns));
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
