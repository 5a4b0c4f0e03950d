using System.Diagnostics.CodeAnalysis;

namespace PulseMQ.Consuming;

/// <summary>Hands a member's records to the application, and knows which it works on.</summary>
[SuppressMessage("Design", "CA1001", Justification = "The source has no timer or wait handle.")]
internal sealed class Handout(
    Loop loop, Fetcher fetcher, GroupOffsets offsets, bool autoMark, PollLimit limit)
{
    // Like AtHand, but a close keeps them, because a later commit still covers their records.
    private readonly List<OwnedPartition> lastPolled = [];
    private readonly CancellationTokenSource gaveUp = new();

    // Canceled calls that have outlasted the poll interval. They keep only their slots.
    private readonly Dictionary<Partition, HandlerCall> detached = [];
    private ConsumerRecord? lastRecord;
    private TimeSpan lastRecordTakenAt;
    private bool handling;
    private Action<HandlerCall>? onDetached;

    public Loop Loop => loop;

    public MemberStatus Status { get; } = new(loop, fetcher.Changed);

    public ReadActivity Activity { get; } = new();

    public ReadPositions Positions { get; } = new(loop, fetcher, offsets);

    public GroupAcks Acks { get; } = new(loop, fetcher, offsets);

    /// <summary>The partitions of the last poll's records, until the next poll.</summary>
    public HashSet<OwnedPartition> AtHand { get; } = [];

    /// <summary>Whether a loop of the application runs, which will come back.</summary>
    public bool Enumerating { get; set; }

    /// <summary>Whether the body of that loop is the handler of <c>HandleAsync</c>.</summary>
    public bool HandlingInLoop { get; set; }

    /// <summary>Whether the calling code is part of that handler.</summary>
    public AsyncLocal<bool> InsideHandler { get; } = new();

    /// <summary>Whether a callback runs.</summary>
    public bool Withheld { get; set; }

    /// <summary>Whether a partition of the last poll was lost before it was committed.</summary>
    public bool LostUncommitted => lastPolled.Exists(owned => owned.Lost && owned.HasUncommitted);

    /// <summary>Canceled when a close stops waiting for a handler or a loop.</summary>
    public CancellationToken GaveUp => gaveUp.Token;

    public bool HasCalls => Activity.Calls.Count > 0;

    /// <summary>Whether a close has to wait for a handler or a loop.</summary>
    public bool IsWorking =>
        !gaveUp.IsCancellationRequested && (HasCalls || (Enumerating && AtHand.Count > 0));

    public async ValueTask<List<ConsumerRecord>> Poll(
        int max, Deadline deadline, CancellationToken cancel)
    {
        lock (loop.Gate)
        {
            if (HandlingInLoop && lastRecord is not null)
            {
                fetcher.AddHandlerTime(lastRecord.Partition, Deadline.Now - lastRecordTakenAt);
            }

            FinishLastPoll();
            max = Math.Min(max, limit.Next());
            Activity.BeginRead();
        }

        List<ConsumerRecord> records = [];
        try
        {
            await Read(() => TakeForPoll(records, max), deadline, cancel).ConfigureAwait(false);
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
    public void BeginHandling(Action<HandlerCall> whenDetached)
    {
        lock (loop.Gate)
        {
            if (Enumerating)
            {
                throw new InvalidOperationException("Another loop is already reading this consumer.");
            }

            FinishLastPoll();
            limit.Returned(0);
            (handling, onDetached) = (true, whenDetached);
        }
    }

    public void EndHandling()
    {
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

    /// <summary>Finishes a call's records, or makes the unmarked ones come again.</summary>
    public void EndCall(HandlerCall call, bool succeeded)
    {
        var owned = call.Owned;
        owned.Call = null;
        Activity.Touch();
        Activity.Calls.Remove(call);
        if (detached.GetValueOrDefault(owned.Partition) == call)
        {
            detached.Remove(owned.Partition);
            fetcher.Changed.Pulse();
            return;
        }

        if (succeeded && !call.IsCanceled)
        {
            if (autoMark)
            {
                owned.MarkGiven();
            }
        }
        else if (!owned.Lost)
        {
            // An open transaction decides whether its records come again.
            var finished = Math.Max(owned.Processed.Offset, owned.Staged?.Next.Offset ?? 0);
            var first = Math.Max(call.FirstOffset, finished);
            if (first < owned.Given.Offset)
            {
                Positions.MoveTo(owned.Partition, new(first));
            }
        }
        else if (call.FirstOffset < owned.Given.Offset)
        {
            owned.Given = call.Before;
        }

        fetcher.Release(owned.Partition);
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
        detached.TryGetValue(record.Partition, out var call)
            && call.Records.Contains<object>(record, ReferenceEqualityComparer.Instance);

    /// <summary>
    /// Cancels the running handlers, because a close has stopped waiting for them. No later commit
    /// covers their records, unless the handler in a loop marks or commits its own.
    /// </summary>
    public void GiveUp()
    {
        foreach (var call in Activity.Calls)
        {
            call.Cancel();
        }

        if (HandlingInLoop)
        {
            Positions.Abandon(lastRecord);
        }

        Loop.Forget(gaveUp.CancelAsync());
    }

    public void Mark(ConsumerRecord record)
    {
        NoteCommit();
        if (!IsOverdue(record))
        {
            Positions.Mark(record);
        }
    }

    /// <summary>Marks all records that were handed out, except those of running calls.</summary>
    public void MarkAll()
    {
        NoteCommit();
        if (InsideHandler.Value)
        {
            Positions.RestoreAbandoned();
        }

        foreach (var owned in offsets.Active())
        {
            owned.MarkGiven();
        }
    }

    /// <summary>A loop was left: its record comes again, unless it is marked.</summary>
    public void Leave(ConsumerRecord? record)
    {
        Positions.TakeBack(record);
        Enumerating = false;
        lastPolled.Clear();
        Abandon();
    }

    /// <summary>Nobody waits for the records at hand any more, and no poll marks them.</summary>
    public void Abandon()
    {
        AtHand.Clear();
        fetcher.Changed.Pulse();
    }

    private void NoteCommit()
    {
        Activity.Touch();
        offsets.KnownToCommit = true;
    }

    /// <summary>Starts a read, which finishes the last poll's records with AutoMark.</summary>
    private void FinishLastPoll()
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

        foreach (var owned in autoMark ? AtHand : [])
        {
            owned.MarkGiven();
        }

        Abandon();
        lastPolled.Clear();
        lastRecord = null;
        Status.Unattended = false;
    }

    private async ValueTask Read(Func<bool> take, Deadline deadline, CancellationToken cancel)
    {
        try
        {
            await fetcher.Changed.Until(take, deadline, cancel).ConfigureAwait(false);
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
        if (!Take(() => fetcher.Take(records, max)))
        {
            return false;
        }

        foreach (var record in records)
        {
            var owned = offsets.Owned[record.Partition];
            ReadPositions.Give(owned, record);
            if (AtHand.Add(owned))
            {
                lastPolled.Add(owned);
            }
        }

        (lastRecord, lastRecordTakenAt) = (records[^1], Deadline.Now);
        return true;
    }

    private HandlerCall? TakeForCall(Func<Partition, int> limitOf, CancellationToken stop)
    {
        // Checked under the gate, so that a failed call's records start no second call.
        stop.ThrowIfCancellationRequested();
        List<ConsumerRecord> records = [];
        if (!Take(() => fetcher.TakeAndReserve(records, limitOf)))
        {
            return null;
        }

        var owned = offsets.Owned[records[0].Partition];
        var call = owned.Call = new(owned, records, owned.Given);
        Activity.Calls.Add(call);
        ReadPositions.Give(owned, records[0]);
        ReadPositions.Give(owned, records[^1]);
        return call;
    }

    private bool Take(Func<bool> takeBuffered)
    {
        Status.ThrowPending();
        try
        {
            return !Withheld && !Status.SessionExpired && Acks.Rewind() && takeBuffered();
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
