namespace PulseMQ.Consuming;

/// <summary>The progress of a partition that the member has taken over.</summary>
internal sealed class OwnedPartition(Ownership ownership, GroupOffsets offsets)
{
    private const int CollectedRangesMax = 1 << 18;

    // In manual mode, the records that a handler was given and the application has not acked or
    // committed. The handler may be collecting them for a later write, so no commit passes them.
    private readonly OpenSet collected = new();

    // The last range without records that the reader has passed.
    private (long From, Place To) gap;

    public Ownership Ownership => ownership;
    public Partition Partition => ownership.Partition;

    /// <summary>The read position, after the last record that the application was given.</summary>
    public Place Given { get; private set => field = Tracked(value); } = Place.Unknown;

    /// <summary>All records before this position are finished, unless Sending or FailedAt holds them.</summary>
    public Place Processed { get; set => field = Tracked(PastGap(value)); } = Place.Unknown;

    public long Committed { get; set; } = -1;

    /// <summary>The unfinished records, except those that an open transaction has acked.</summary>
    public OpenSet Open { get; } = new();

    /// <summary>The partition's first offset in the last poll that had any of its records.</summary>
    public long PolledFrom { get; set; }

    /// <summary>Counts the seeks and rewinds. A call that started before one finishes nothing.</summary>
    public int Moves { get; private set; }

    /// <summary>The offset at which the application's commit timed out, or -1.</summary>
    public long TimedOut { get; set; } = -1;

    public bool Offline => TimedOut > Committed && NeedsCommit;

    public bool NeedsCommit => !Lost && Committable.Offset > Committed;

    /// <summary>Whether no commit covers some record that the application was given.</summary>
    public bool HasUncommitted => Given.Offset > Committed;

    /// <summary>The handler call that is running, if there is one.</summary>
    public HandlerCall? Call { get; set; }

    /// <summary>The calls whose handlers have returned, and whose sends have not ended.</summary>
    public LinkedList<SendingCall> Sending { get; } = [];

    /// <summary>The first record of a call whose send has failed, until the partition is rewound to it.</summary>
    public Place? FailedAt { get; set; }

    /// <summary>Whether another member may own the partition.</summary>
    public bool Lost { get; set; }

    /// <summary>Whether a rebalance is waiting to hand the partition over.</summary>
    public bool Revoking { get; set; }

    /// <summary>The offset of the open transaction, if there is one.</summary>
    public StagedOffset? Staged { get; set => field = Tracked(value); }

    /// <summary>Whether a transaction did not commit, so the next read redelivers the open records.</summary>
    public bool NeedsRewind { get; set => field = Tracked(value); }

    /// <summary>The offset that such a transaction may have committed after all.</summary>
    public long? MaybeCommitted { get; set; }

    /// <summary>Whether the application is expected to finish some records.</summary>
    public bool IsBusy => !Open.IsEmpty && !NeedsRewind && !Lost;

    /// <summary>The position of the first open record, or else the read position.</summary>
    public Place FirstOpen => Open.IsEmpty ? Given : Open.First.Start;

    /// <summary>The position that can be committed outside a transaction.</summary>
    public Place Committable =>
        Staged is not null || MaybeCommitted is not null
            ? Place.Unknown
            : Sending.Select(call => call.Held)
                .Append(FailedAt)
                .Append(collected.FirstFrom(0))
                .Aggregate(Processed, Earlier);

    /// <summary>Whether the partition is in the list of active partitions.</summary>
    public bool Listed { get; set; }

    /// <summary>Whether there is nothing to ack, commit or rewind.</summary>
    public bool IsIdle =>
        Open.IsEmpty && Processed.Offset <= Committed && this is { Staged: null, NeedsRewind: false };

    public static Place Earlier(Place place, Place? other) => other?.Offset < place.Offset ? other.Value : place;

    /// <summary>Returns the first offset below another whose record is open or has a failed send.</summary>
    public long? UnfinishedBelow(long offset) =>
        Earlier(Earlier(new(offset), FailedAt), Open.FirstFrom(0)).Offset is var first && first < offset ? first : null;

    /// <summary>Opens the partition's records that start at an index, and returns the index after them.</summary>
    public int Deliver(List<ConsumerRecord> records, int index, Deadline due, bool collect = false)
    {
        if (records[index].Offset < Given.Offset)
        {
            // The log was truncated, or the reader was reset to an earlier offset.
            MoveBack(new(records[index].Offset));
        }

        while (index < records.Count && records[index].Partition == Partition)
        {
            var (first, count) = (records[index], RunLength(records, index));
            var start = Given.Offset == first.Offset ? Given : new(first.Offset);
            var range = new OpenRange(start, first.Offset + count, first.LeaderEpoch, due);
            Open.Add(range);
            if (collect)
            {
                Collect(range);
            }

            Given = new(first.Offset + count, first.LeaderEpoch);
            index += count;
        }

        return index;
    }

    /// <summary>Counts the records at an index that have one partition and epoch, and no gap.</summary>
    public static int RunLength(IReadOnlyList<ConsumerRecord> records, int index)
    {
        var (first, count) = (records[index], 1);
        while (index + count < records.Count
            && records[index + count] is var next
            && (next.Offset, next.LeaderEpoch, next.Partition)
                == (first.Offset + count, first.LeaderEpoch, first.Partition))
        {
            count++;
        }

        return count;
    }

    /// <summary>Finishes the open records from one offset up to another, and returns whether there were any.</summary>
    public bool Finish(long from, long next)
    {
        if (!Open.Remove(from, next))
        {
            return false;
        }

        Advance();
        return true;
    }

    /// <summary>Returns how far an ack of consecutive records reaches, which excludes truncated ones.</summary>
    public long AckEnd(ConsumerRecord first, int count)
    {
        var next = Open.MatchingEnd(first.Offset, first.Offset + count, first.LeaderEpoch);
        return collected.MatchingEnd(first.Offset, next, first.LeaderEpoch);
    }

    /// <summary>Lets commits pass a handler's records from one offset up to another.</summary>
    public void AllowCommit(long from, long next) => collected.Remove(from, next);

    /// <summary>Moves Processed to the first record that is open or in an open transaction.</summary>
    public void Advance()
    {
        var first = FirstOpen;
        if (Staged?.Held is { } held && held.HasBelow(first.Offset))
        {
            first = held.First.Start;
        }

        if (first.Offset > Processed.Offset)
        {
            Processed = first;
        }
    }

    /// <summary>Closes the records from a position on without finishing them.</summary>
    public void MoveBack(Place to)
    {
        if (Staged is { } staged)
        {
            if (to.Offset < staged.Next.Offset)
            {
                staged.NoteSkipped();
            }

            staged.Held.Remove(to.Offset);
        }

        Open.Remove(to.Offset);
        collected.Remove(to.Offset);
        Given = to.Offset < Given.Offset ? to : Given;
        Processed = to.Offset < Processed.Offset ? to : Processed;
        Moves++;
    }

    /// <summary>Returns the first offsets of the calls whose results still count.</summary>
    public IEnumerable<long> LiveCalls()
    {
        var sending = Sending.Where(call => !call.Sends.IsAbandoned).Select(call => call.FirstOffset);
        return Call is { IsCanceled: false } running ? sending.Append(running.FirstOffset) : sending;
    }

    /// <summary>Cancels the running call, and stops waiting for the sends of the others.</summary>
    public void CancelCalls()
    {
        Call?.Cancel();
        foreach (var call in Sending)
        {
            call.Sends.Abandon();
        }
    }

    /// <summary>Counts a gap as processed as soon as the records before it are.</summary>
    public void AddGap(long from, Place to)
    {
        gap = (from == gap.To.Offset ? gap.From : from, to);
        Processed = PastGap(Processed);
    }

    /// <summary>Follows the reader over a reported gap, or back after a truncation.</summary>
    public void ContinueAt(Place next)
    {
        gap = default;
        if (next.Offset < Processed.Offset)
        {
            Committed = Math.Min(Committed, next.Offset);
        }

        if (next.Offset < Math.Max(Given.Offset, Processed.Offset))
        {
            MoveBack(next);
        }

        Given = next;
        Advance();
    }

    /// <summary>Records a successful commit.</summary>
    public void Confirm(Place place)
    {
        (TimedOut, Committed) = (-1, Math.Max(Committed, place.Offset));
        AllowCommit(0, place.Offset);
    }

    /// <summary>
    /// Merges a full set into one range, which bounds the memory of a handler that never commits.
    /// Acks don't cover the gaps in that range, so only a commit call or a mark gets past them.
    /// </summary>
    private void Collect(OpenRange range)
    {
        if (collected.Count >= CollectedRangesMax)
        {
            range = range with { Start = collected.First.Start, Epoch = Cluster.NoEpoch };
            collected.Remove(0);
        }

        collected.Add(range);
    }

    private Place PastGap(Place place) =>
        place.Offset >= gap.From && place.Offset < gap.To.Offset ? gap.To : place;

    private T Tracked<T>(T value)
    {
        offsets.Activate(this);
        return value;
    }
}
