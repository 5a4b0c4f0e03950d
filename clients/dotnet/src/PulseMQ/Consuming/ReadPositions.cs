namespace PulseMQ.Consuming;

/// <summary>
/// Moves the positions of a member's partitions as records are handed out, marked and delivered again.
/// </summary>
internal sealed class ReadPositions(Loop loop, Fetcher fetcher, GroupOffsets offsets)
{
    // The record that a close has taken back while its handler was still running in the loop.
    private ConsumerRecord? abandoned;

    public static void Give(OwnedPartition owned, ConsumerRecord record)
    {
        if (record.Offset < owned.Resume.Offset)
        {
            // The log was truncated, or the reader was reset to an earlier offset.
            (owned.Resume, owned.AckFrom) = (new(record.Offset), record.Offset);
        }

        owned.Given = Place.After(record);
    }

    public void Mark(ConsumerRecord record)
    {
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

    /// <summary>Takes back the record of a handler that may still mark or commit it.</summary>
    public void Abandon(ConsumerRecord? record)
    {
        if (TakeBack(record))
        {
            abandoned = record;
        }
    }

    /// <summary>Lets commits cover the abandoned record again.</summary>
    public void RestoreAbandoned()
    {
        if (abandoned is not null && offsets.Owned.TryGetValue(abandoned.Partition, out var owned))
        {
            owned.Given = Place.After(abandoned);
        }

        abandoned = null;
    }

    /// <summary>Delivers an unmarked record again, and returns whether it did.</summary>
    public bool TakeBack(ConsumerRecord? record)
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
    public void MoveTo(Partition partition, Place to)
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
}
