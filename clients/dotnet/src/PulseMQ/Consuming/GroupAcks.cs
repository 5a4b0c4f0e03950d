namespace PulseMQ.Consuming;

/// <summary>An offset that an open transaction will commit.</summary>
internal sealed class StagedOffset(GroupAcks acks, OwnedPartition owned, Transaction transaction)
{
    public GroupAcks Acks => acks;
    public OwnedPartition Owned => owned;
    public Transaction Transaction => transaction;
    public Place Next { get; set; } = Place.Unknown;
}

/// <summary>
/// Tracks the records that transactions acknowledge, and rewinds a partition after an abort:
/// "Offsets in a transaction" in docs/protocol/behaviour.md.
/// </summary>
internal sealed class GroupAcks(Loop loop, Fetcher fetcher, GroupOffsets offsets)
{
    private readonly HashSet<OwnedPartition> rewinding = [];
    private readonly Backoff backoff = Backoff.Retry();
    private MqException? failure;
    private bool asking;
    private bool warned;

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

        if (Objection(transaction, owned, record.Offset) is { } reason)
        {
            throw new MqException(
                Code.InvalidTransactionState, $"cannot acknowledge {record}: {reason}");
        }

        if (!warned && record.Offset < owned.Processed.Offset)
        {
            warned = true;
            loop.Warn(
                "a transaction acked a message that already counts as processed, so its offset is "
                + "also committed automatically; turn off AutoMark to collect several polls");
        }

        var isNew = owned.Staged is null;
        var staged = owned.Staged ??= new(this, owned, transaction);
        staged.Next = record.Offset >= staged.Next.Offset ? Place.After(record) : staged.Next;
        return isNew ? staged : null;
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
            owned.AckFrom = next.Offset;
            owned.Processed = next.Offset > owned.Processed.Offset ? next : owned.Processed;
            owned.Confirm(next);
        }
        else
        {
            owned.OutcomeUnknown = unknown;
            NeedRewind(owned, next.Offset - 1);
        }
    }

    /// <summary>
    /// Makes the next poll rewind every partition that has unprocessed records. An aborted
    /// transaction's function may have failed before it acknowledged them. A partition with an open
    /// transaction is left to that transaction.
    /// </summary>
    public void RewindUnprocessed()
    {
        foreach (var owned in offsets.Active())
        {
            if (owned is { Aborted: null, Staged: null, Lost: false }
                && owned.Processed.Offset < owned.Given.Offset)
            {
                // No record has failed, so any of them can still be acknowledged.
                NeedRewind(owned, long.MinValue);
            }
        }
    }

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
        var unknown = rewinding.FirstOrDefault(owned => owned.OutcomeUnknown);
        if (unknown is not null && !asking)
        {
            asking = true;
            loop.Start(() => LearnOutcome(unknown));
        }

        return unknown is null;
    }

    private string? Objection(Transaction transaction, OwnedPartition owned, long offset)
    {
        if (offset < owned.AckFrom)
        {
            return "it is already committed, or comes before the consumer's start position";
        }

        if (offset >= owned.Given.Offset)
        {
            return "the consumer has rewound and will deliver it again";
        }

        if (owned.Staged is { } open && open.Transaction != transaction)
        {
            NeedRewind(owned, offset);
            return "another transaction is open on this partition; process its messages in order";
        }

        if (owned.OutcomeUnknown)
        {
            return "the outcome of an earlier transaction is unknown; poll again";
        }

        var retried = owned.Staged?.Next.Offset > owned.Aborted;
        return owned.AwaitsRetry && offset > owned.Aborted && !retried
            ? "the transaction for an earlier message was aborted; poll again"
            : null;
    }

    private void NeedRewind(OwnedPartition owned, long offset)
    {
        owned.Aborted = owned.AwaitsRetry && owned.Aborted < offset ? owned.Aborted : offset;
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

        if (owned.Staged is not null || owned.OutcomeUnknown || owned.Call is not null)
        {
            return false;
        }

        if (owned.Aborted is not null)
        {
            (owned.Given, owned.Processed, owned.Aborted) = (owned.Resume, owned.Resume, null);
            if (fetcher.Has(owned.Partition))
            {
                fetcher.Seek(owned.Partition, owned.Resume);
            }
        }

        return true;
    }

    /// <summary>The broker returns the committed offset once the transaction has ended.</summary>
    private async Task LearnOutcome(OwnedPartition owned)
    {
        try
        {
            var stored = await offsets.FetchCommitted(owned.Ownership);
            backoff.Reset();
            if (owned.OutcomeUnknown)
            {
                owned.OutcomeUnknown = false;
                if (stored.Offset > owned.Committed)
                {
                    (owned.Committed, owned.AckFrom) = (stored.Offset, stored.Offset);
                    owned.Resume = stored.Offset > owned.Resume.Offset ? stored : owned.Resume;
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
