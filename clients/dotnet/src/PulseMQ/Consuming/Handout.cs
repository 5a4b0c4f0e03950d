using System.Diagnostics.CodeAnalysis;

namespace PulseMQ.Consuming;

/// <summary>Hands a member's records to the application, and knows which it works on.</summary>
[SuppressMessage("Design", "CA1001", Justification = "The source has no timer or wait handle.")]
internal sealed class Handout(
    Loop loop, Fetcher fetcher, GroupOffsets offsets, bool autoMark, PollLimit limit)
{
    private static readonly TimeSpan IdleAfter = TimeSpan.FromSeconds(1);

    // Like AtHand, but a close keeps them, because a later commit still covers their records.
    private readonly List<OwnedPartition> lastPolled = [];
    private readonly HashSet<HandlerCall> calls = [];
    private readonly CancellationTokenSource gaveUp = new();
    private TimeSpan activeAt = Deadline.Now;
    private TimeSpan? pollingSince;
    private TimeSpan? idleAt;
    private ConsumerRecord? lastRecord;

    // The record that a close has taken back while its handler was still running in the loop.
    private ConsumerRecord? abandoned;
    private bool handling;

    public Loop Loop => loop;

    public MemberStatus Status { get; } = new(loop, fetcher.Changed);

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

    public bool HasCalls => calls.Count > 0;

    /// <summary>Whether a close has to wait for a handler or a loop.</summary>
    public bool IsWorking =>
        !gaveUp.IsCancellationRequested && (HasCalls || (Enumerating && AtHand.Count > 0));

    /// <summary>The age of the oldest running call, or else the time since the last read.</summary>
    public TimeSpan Absence =>
        HasCalls ? Deadline.Now - calls.Min(call => call.StartedAt)
            : pollingSince is null ? Deadline.Now - activeAt
            : TimeSpan.Zero;

    public async ValueTask<List<ConsumerRecord>> Poll(
        int max, Deadline deadline, CancellationToken cancel)
    {
        lock (loop.Gate)
        {
            FinishLastPoll();
            max = Math.Min(max, limit.Next());
            pollingSince = Deadline.Now;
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
                EndRead();
            }
        }
    }

    /// <summary>Reserves the consumer for a handler loop, whose start counts as a read.</summary>
    public void BeginHandling()
    {
        lock (loop.Gate)
        {
            if (Enumerating)
            {
                throw new InvalidOperationException("Another loop is already reading this consumer.");
            }

            FinishLastPoll();
            limit.Returned(0);
            handling = true;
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
            pollingSince = Deadline.Now;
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
                EndRead();
            }
        }
    }

    /// <summary>Finishes a call's records, or makes the unmarked ones come again.</summary>
    public void EndCall(HandlerCall call, bool succeeded)
    {
        var owned = call.Owned;
        (owned.Call, activeAt) = (null, Deadline.Now);
        calls.Remove(call);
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
                MoveTo(owned.Partition, new(first));
            }
        }
        else if (call.FirstOffset < owned.Given.Offset)
        {
            owned.Given = call.Before;
        }

        fetcher.Release(owned.Partition);
    }

    /// <summary>
    /// Cancels the running handlers, because a close has stopped waiting for them. No later commit
    /// covers their records, unless the handler in a loop marks or commits its own.
    /// </summary>
    public void GiveUp()
    {
        foreach (var call in calls)
        {
            call.Cancel();
        }

        if (HandlingInLoop && TakeBack(lastRecord))
        {
            abandoned = lastRecord;
        }

        Loop.Forget(gaveUp.CancelAsync());
    }

    /// <summary>Returns whether a read has been pending for a second at or after a time.</summary>
    public bool WasIdleSince(TimeSpan time) =>
        idleAt >= time || Deadline.Now - pollingSince >= IdleAfter;

    public void Mark(ConsumerRecord record)
    {
        (activeAt, offsets.KnownToCommit) = (Deadline.Now, true);
        if (abandoned?.Partition == record.Partition && abandoned.Offset == record.Offset)
        {
            RestoreAbandoned();
        }

        if (Unprocessed(record) is { } owned)
        {
            owned.Processed = Place.After(record);
        }

        // Marking a record after its transaction has aborted skips it.
        if (offsets.Owned.GetValueOrDefault(record.Partition)
                is { Aborted: not null, Staged: null, OutcomeUnknown: false } aborted
            && record.Offset >= aborted.Resume.Offset
            && record.Offset < aborted.Given.Offset)
        {
            aborted.Resume = Place.After(record);
        }
    }

    public bool IsMarked(ConsumerRecord record)
    {
        lock (loop.Gate)
        {
            return Unprocessed(record) is null;
        }
    }

    /// <summary>Marks all records that were handed out, except those of running calls.</summary>
    public void MarkAll()
    {
        (activeAt, offsets.KnownToCommit) = (Deadline.Now, true);
        if (InsideHandler.Value)
        {
            RestoreAbandoned();
        }

        foreach (var owned in offsets.Active())
        {
            owned.MarkGiven();
        }
    }

    /// <summary>A loop was left: its record comes again, unless it is marked.</summary>
    public void Leave(ConsumerRecord? record)
    {
        TakeBack(record);
        Enumerating = false;
        lastPolled.Clear();
        Abandon();
    }

    /// <summary>The application's seek overrides any rewind after a transaction.</summary>
    public void Seek(Partition partition, Place to)
    {
        if (offsets.Owned.TryGetValue(partition, out var owned))
        {
            (owned.Resume, owned.AckFrom) = (to, to.Offset);
            (owned.Staged, owned.Aborted, owned.OutcomeUnknown) = (null, null, false);
            fetcher.Changed.Pulse();
        }

        MoveTo(partition, to);
    }

    /// <summary>Nobody waits for the records at hand any more, and no poll marks them.</summary>
    public void Abandon()
    {
        AtHand.Clear();
        fetcher.Changed.Pulse();
    }

    private void RestoreAbandoned()
    {
        if (abandoned is not null && offsets.Owned.TryGetValue(abandoned.Partition, out var owned))
        {
            owned.Given = Place.After(abandoned);
        }

        abandoned = null;
    }

    private bool TakeBack(ConsumerRecord? record)
    {
        // An open transaction decides whether its record comes again.
        if (record is not null
            && Unprocessed(record) is { } owned
            && record.Offset >= (owned.Staged?.Next.Offset ?? 0))
        {
            MoveTo(record.Partition, new(record.Offset));
            return true;
        }

        return false;
    }

    /// <summary>
    /// Records from the place on come again, so they must not count as processed.
    /// </summary>
    private void MoveTo(Partition partition, Place to)
    {
        if (abandoned?.Partition == partition)
        {
            abandoned = null;
        }

        if (offsets.Owned.TryGetValue(partition, out var owned))
        {
            owned.Given = to.Offset < owned.Given.Offset ? to : owned.Given;
            owned.Processed = to.Offset < owned.Processed.Offset ? to : owned.Processed;
        }

        if (fetcher.Has(partition))
        {
            fetcher.Seek(partition, to);
        }
    }

    private OwnedPartition? Unprocessed(ConsumerRecord record) =>
        offsets.Owned.TryGetValue(record.Partition, out var owned)
            && record.Offset < owned.Given.Offset
            && record.Offset >= owned.Processed.Offset
            ? owned
            : null;

    /// <summary>Starts a read, which finishes the last poll's records with AutoMark.</summary>
    private void FinishLastPoll()
    {
        if (handling)
        {
            throw new InvalidOperationException(
                "A handler is already running on this consumer. To process partitions in parallel, "
                + "set Concurrency.");
        }

        if (pollingSince is not null)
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

    private void EndRead()
    {
        activeAt = Deadline.Now;
        idleAt = activeAt - pollingSince >= IdleAfter ? activeAt : idleAt;
        pollingSince = null;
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
            Give(owned, record);
            if (AtHand.Add(owned))
            {
                lastPolled.Add(owned);
            }
        }

        lastRecord = records[^1];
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
        calls.Add(call);
        Give(owned, records[0]);
        Give(owned, records[^1]);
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

    private static void Give(OwnedPartition owned, ConsumerRecord record)
    {
        if (record.Offset < owned.Resume.Offset)
        {
            // The log was truncated, or the reader was reset to an earlier offset.
            (owned.Resume, owned.AckFrom) = (new(record.Offset), record.Offset);
        }

        owned.Given = Place.After(record);
    }
}
