namespace PulseMQ.Consuming;

/// <summary>An offset that an open transaction will commit.</summary>
internal sealed class StagedOffset(GroupAcks acks, OwnedPartition owned, Transaction transaction)
{
    public GroupAcks Acks => acks;
    public OwnedPartition Owned => owned;
    public Transaction Transaction => transaction;
    public Place Next { get; set; } = Place.Unknown;

    /// <summary>The records that the transaction has acked.</summary>
    public OpenSet Held { get; } = new();

    /// <summary>The error for an unfinished record that the offset would skip.</summary>
    public MqException? Skipped { get; private set; }

    /// <summary>Sets Skipped if a record before the offset is open.</summary>
    public void NoteSkipped()
    {
        if (owned.UnfinishedBelow(Next.Offset) is { } offset)
        {
            Skipped ??= MqException.Unfinished(
                owned.Partition,
                offset,
                "before a transaction that acks a later message",
                "Add tx.Ack(consumer, record) for each message");
        }
    }
}

/// <summary>
/// Tracks the records that transactions acknowledge, and rewinds a partition after an abort:
/// "Offsets in a transaction" in docs/protocol/behaviour.md.
/// </summary>
internal sealed class GroupAcks(Loop loop, Fetcher fetcher, GroupOffsets offsets, OpenRecords open)
{
    private readonly HashSet<OwnedPartition> rewinding = [];
    private readonly Backoff backoff = Backoff.Retry();
    private MqException? failure;
    private bool asking;

    public string Group => offsets.Group;

    /// <summary>Returns the staged offset if it is new to the transaction.</summary>
    public StagedOffset? Claim(Transaction transaction, ConsumerRecord record)
    {
        if (!offsets.Owned.TryGetValue(record.Partition, out var owned) || owned.Lost || offsets.Closed)
        {
            throw new MqException(
                Code.StaleEpoch,
                $"cannot acknowledge {record}: the consumer does not own the partition");
        }

        if (owned.Staged?.Transaction == transaction && owned.Staged.Held.Find(record.Offset) is not null)
        {
            return null;
        }

        if (Objection(transaction, owned, record) is { } reason)
        {
            throw new MqException(
                Code.InvalidTransactionState, $"cannot acknowledge {record}: {reason}");
        }

        var isNew = owned.Staged is null;
        var staged = owned.Staged ??= new(this, owned, transaction);
        staged.Held.Add(owned.Open.Find(record.Offset)!.Value);
        owned.Open.Remove(record.Offset, record.Offset + 1);
        staged.Next = record.Offset >= staged.Next.Offset ? Place.After(record) : staged.Next;
        return isNew ? staged : null;
    }

    /// <summary>
    /// Throws if the offset would skip an open record. It first waits for the earlier handler calls
    /// whose sends are pending.
    /// </summary>
    public async Task Seal(StagedOffset staged, CancellationToken cancel)
    {
        var owned = staged.Owned;
        await fetcher.Changed.Until(
            () => !owned.Sending.Any(call => call.FirstOffset < staged.Next.Offset), cancel: cancel);
        if (owned.Staged == staged && !owned.Lost)
        {
            staged.NoteSkipped();
        }

        if (staged.Skipped is { } error)
        {
            throw error;
        }

        if (owned.Lost && owned.UnfinishedBelow(staged.Next.Offset) is not null)
        {
            throw new MqException(Code.StaleEpoch, $"the consumer no longer owns {owned.Partition}");
        }
    }

    public void Ended(StagedOffset staged, bool committed, bool unknown)
    {
        var (owned, next) = (staged.Owned, staged.Next);
        fetcher.Changed.Pulse();
        if (owned.Staged != staged)
        {
            return; // The application has sought another position.
        }

        owned.Staged = null;
        if (committed)
        {
            owned.Confirm(next);
            owned.Advance();
            return;
        }

        foreach (var range in staged.Held.Ranges)
        {
            owned.Open.Add(range);
        }

        owned.MaybeCommitted = unknown ? next.Offset : null;
        NeedRewind(owned);
    }

    /// <summary>
    /// Makes the next poll rewind every partition that has open records. An aborted transaction's
    /// function may have failed before it acknowledged them. A partition with an open transaction is
    /// left to that transaction.
    /// </summary>
    public void RewindUnprocessed() =>
        offsets.Active().FindAll(owned => owned is { Staged: null, IsBusy: true }).ForEach(NeedRewind);

    /// <summary>
    /// Rewinds the partitions whose transactions did not commit. Returns false while the poll has
    /// to wait for the outcome of a transaction.
    /// </summary>
    public bool Rewind()
    {
        if (rewinding.Count == 0)
        {
            return true;
        }

        if (failure is { } failed)
        {
            failure = null;
            throw new MqException("cannot learn the outcome of a transaction", failed);
        }

        rewinding.RemoveWhere(TryRewind);
        var unknown = rewinding.FirstOrDefault(owned => owned.MaybeCommitted is not null);
        if (unknown is not null && !asking)
        {
            asking = true;
            loop.Start(() => LearnOutcome(unknown));
        }

        return unknown is null;
    }

    private string? Objection(Transaction transaction, OwnedPartition owned, ConsumerRecord record)
    {
        var offset = record.Offset;
        if (owned.Staged is { } other && other.Transaction != transaction)
        {
            NeedRewind(owned);
            return "another transaction is open on this partition; process its messages in order";
        }

        if (owned.Open.Find(offset) is null)
        {
            return offset >= Math.Max(owned.Given.Offset, owned.Processed.Offset)
                ? "the consumer has rewound and will deliver it again"
                : "it is already acked, committed or skipped, so an abort could not redeliver it";
        }

        if (owned.AckEnd(record, 1) == offset)
        {
            return "the log was truncated, and another message has its offset";
        }

        if (owned.MaybeCommitted is not null)
        {
            return "the outcome of an earlier transaction is unknown; poll again";
        }

        return owned.NeedsRewind && owned.Open.HasBelow(offset)
            ? "the transaction for an earlier message was aborted; poll again"
            : null;
    }

    private void NeedRewind(OwnedPartition owned)
    {
        owned.NeedsRewind = true;
        rewinding.Add(owned);
        fetcher.Changed.Pulse();
    }

    private bool TryRewind(OwnedPartition owned)
    {
        if (owned.Lost)
        {
            if (offsets.Owned.GetValueOrDefault(owned.Partition) == owned)
            {
                fetcher.Remove(owned.Partition);
            }

            return true;
        }

        if (owned is not { Staged: null, MaybeCommitted: null, Call: null })
        {
            return false;
        }

        if (owned.NeedsRewind && !owned.Open.IsEmpty)
        {
            open.Rewind(owned, owned.FirstOpen);
        }

        owned.NeedsRewind = false;
        return true;
    }

    /// <summary>The broker returns the committed offset once the transaction has ended.</summary>
    private async Task LearnOutcome(OwnedPartition owned)
    {
        try
        {
            var stored = await offsets.FetchCommitted(owned.Ownership);
            backoff.Reset();
            if (owned.MaybeCommitted is { } staged)
            {
                owned.MaybeCommitted = null;

                // After a seek to an earlier position, an old commit proves nothing.
                if (stored.Offset > owned.Committed)
                {
                    owned.Confirm(stored);
                    owned.Finish(0, Math.Min(stored.Offset, staged));
                }
            }
        }
        catch (MqException e)
        {
            owned.Lost |= e.Code == Code.StaleEpoch;
            failure = offsets.Cluster.Retries(e) || owned.Lost ? null : e;
            await Task.Delay(backoff.Next(e));
        }
        finally
        {
            asking = false;
            fetcher.Changed.Pulse();
        }
    }
}
