namespace PulseMQ.Consuming;

/// <summary>
/// Finishes or redelivers a member's open records: "When a record is finished" in
/// docs/protocol/behaviour.md.
/// </summary>
internal sealed class OpenRecords(Fetcher fetcher, GroupOffsets offsets, GroupOptions options)
{
    // Records with the same due time share a range, which bounds the memory of a loop that never acks.
    private const int DueTimesMax = 1000;

    /// <summary>In manual mode, no record is overdue before this time.</summary>
    public Deadline NextDue { get; private set; } = Deadline.Never;

    public UnfinishedBackoff Backoff { get; } = new();

    /// <summary>Returns the due time for records that are polled now.</summary>
    public Deadline Stamp()
    {
        var exact = options.AutoMark ? Deadline.Never : Deadline.After(options.PollInterval);
        if (exact == Deadline.Never)
        {
            return exact;
        }

        var grain = Math.Max(1, options.PollInterval.Ticks / DueTimesMax);
        var due = new Deadline(TimeSpan.FromTicks(((exact.At.Ticks / grain) + 1) * grain));
        NextDue = NextDue == Deadline.Never ? due : NextDue;
        return due;
    }

    /// <summary>Throws if a record has been open for the poll interval.</summary>
    public void ThrowIfOverdue()
    {
        if (NextDue == Deadline.Never || !NextDue.Passed)
        {
            return;
        }

        var oldest = offsets.Active().Where(each => each.IsBusy).MinBy(each => each.Open.First.Due.At);
        NextDue = oldest?.Open.First.Due ?? Deadline.Never;
        if (NextDue.Passed)
        {
            throw Fail(oldest!, $"within PollInterval ({options.PollInterval})");
        }
    }

    /// <summary>Gives all open records back, and returns the error for a partition's first one.</summary>
    public MqException Fail(OwnedPartition owned, string when)
    {
        var error = Unfinished(owned.Partition, owned.FirstOpen.Offset, when);
        offsets.Active().ForEach(GiveBack);
        Backoff.Failed(error);
        return error;
    }

    public MqException Unfinished(Partition partition, long offset, string when)
    {
        var advice = "Add consumer.Ack(record) after you process or skip it, or use consumer.HandleAsync"
            + (options.AutoMark ? ". To ack later, as with tasks or channels, set AutoMark = false" : "");
        return MqException.Unfinished(partition, offset, when, advice);
    }

    /// <summary>Rewinds a partition to its first open record, unless an abort will.</summary>
    public void GiveBack(OwnedPartition owned)
    {
        if (owned.IsBusy)
        {
            Rewind(owned, owned.FirstOpen);
        }
    }

    /// <summary>Redelivers a partition's last record if it is open, and returns whether it was.</summary>
    public bool GiveBack(ConsumerRecord record)
    {
        if (offsets.Owned.GetValueOrDefault(record.Partition) is { IsBusy: true } owned
            && owned.Open.Find(record.Offset) is { } open)
        {
            Rewind(owned, open.Start);
            return true;
        }

        return false;
    }

    /// <summary>Redelivers the records of failed handler calls, once the partition has no call left.</summary>
    public void GiveBackFailed(OwnedPartition owned)
    {
        if (owned is not { Call: null, Sending.Count: 0, Lost: false })
        {
            return;
        }

        if (owned.FailedAt is { } failed)
        {
            Rewind(owned, OwnedPartition.Earlier(owned.FirstOpen, failed));
            owned.FailedAt = null;
        }

        GiveBack(owned);
    }

    /// <summary>Fetches records again, because the application may have changed its copies.</summary>
    public void Rewind(OwnedPartition owned, Place to)
    {
        owned.MoveBack(to);
        Reposition(owned.Partition, to);
    }

    /// <summary>
    /// Closes the open records, and overrides any rewind after a transaction. Handler calls that wait
    /// for their sends still hold back the commit.
    /// </summary>
    public void Seek(Partition partition, Place to)
    {
        if (offsets.Owned.TryGetValue(partition, out var owned))
        {
            owned.MoveBack(OwnedPartition.Earlier(to, owned.Open.FirstFrom(0)));
            (owned.Staged, owned.NeedsRewind, owned.MaybeCommitted) = (null, false, null);
        }

        Reposition(partition, to);
    }

    private void Reposition(Partition partition, Place to)
    {
        if (fetcher.Has(partition))
        {
            fetcher.Seek(partition, to);
        }

        fetcher.Changed.Pulse();
    }
}
