namespace PulseMQ.Consuming;

/// <summary>Hands a member's records to the application, and knows which it works on.</summary>
internal sealed class Handout(
    Loop loop, Fetcher fetcher, GroupOffsets offsets, bool autoMark, PollLimit limit)
{
    private TimeSpan activeAt = Deadline.Now;
    private bool polling;

    public Loop Loop => loop;

    public MemberStatus Status { get; } = new(loop, fetcher.Changed);

    public GroupAcks Acks { get; } = new(loop, fetcher, offsets);

    /// <summary>The partitions of the last poll's records, until the next poll.</summary>
    public HashSet<OwnedPartition> AtHand { get; } = [];

    /// <summary>Whether a loop of the application runs, which will come back.</summary>
    public bool Enumerating { get; set; }

    /// <summary>Whether a callback runs.</summary>
    public bool Withheld { get; set; }

    /// <summary>Whether a partition of the last poll was lost before it was committed.</summary>
    public bool LostUncommitted =>
        AtHand.Any(owned => owned.Lost && owned.Processed.Offset > owned.Committed);

    public TimeSpan Absence => polling ? TimeSpan.Zero : Deadline.Now - activeAt;

    public async ValueTask<List<ConsumerRecord>> Poll(
        int max, Deadline deadline, CancellationToken cancel)
    {
        lock (loop.Gate)
        {
            if (polling)
            {
                throw new InvalidOperationException("Another task is already polling this consumer.");
            }

            foreach (var owned in autoMark ? AtHand : [])
            {
                owned.MarkGiven();
            }

            Abandon();
            max = Math.Min(max, limit.Next());
            polling = true;
            Status.Unattended = false;
        }

        List<ConsumerRecord> records = [];
        try
        {
            await fetcher.Changed.Until(() => Take(records, max), deadline, cancel)
                .ConfigureAwait(false);
            return records;
        }
        catch (PartitionException gap) when (!gap.Stopped)
        {
            // If this commit fails, the periodic or final commit covers the gap.
            await loop.Run(() => offsets.CommitGap(gap.Partition), cancel)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            throw;
        }
        finally
        {
            lock (loop.Gate)
            {
                limit.Returned(records.Count);
                (polling, activeAt) = (false, Deadline.Now);
            }
        }
    }

    public void Mark(ConsumerRecord record)
    {
        activeAt = Deadline.Now;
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

    /// <summary>Marks all that was handed out; false if some that is at hand has moved.</summary>
    public bool MarkAll()
    {
        activeAt = Deadline.Now;
        foreach (var owned in offsets.Active())
        {
            owned.MarkGiven();
        }

        return !AtHand.Any(owned => owned.Lost);
    }

    /// <summary>A loop was left: its record comes again, unless it is marked.</summary>
    public void Leave(ConsumerRecord? record)
    {
        // An open transaction decides whether its record comes again.
        if (record is not null
            && Unprocessed(record) is { } owned
            && record.Offset >= (owned.Staged?.Next.Offset ?? 0))
        {
            MoveTo(record.Partition, new(record.Offset));
        }

        Enumerating = false;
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

    /// <summary>
    /// Records from the place on come again, so they must not count as processed.
    /// </summary>
    private void MoveTo(Partition partition, Place to)
    {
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

    private bool Take(List<ConsumerRecord> records, int max)
    {
        Status.ThrowPending();
        try
        {
            if (Withheld || Status.SessionExpired || !Acks.Rewind() || !fetcher.Take(records, max))
            {
                return false;
            }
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

        foreach (var record in records)
        {
            var owned = offsets.Owned[record.Partition];
            if (record.Offset < owned.Resume.Offset)
            {
                // The log was truncated, or the reader was reset to an earlier offset.
                (owned.Resume, owned.AckFrom) = (new(record.Offset), record.Offset);
            }

            owned.Given = Place.After(record);
            AtHand.Add(owned);
        }

        return true;
    }
}
