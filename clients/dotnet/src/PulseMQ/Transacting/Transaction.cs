using System.Runtime.ExceptionServices;
using System.Text;

namespace PulseMQ.Transacting;

/// <summary>One call of TransactAsync: "Transactions" in docs/protocol/behaviour.md.</summary>
internal sealed class Transaction(Cluster cluster, uint timeoutMs, CancellationToken cancel)
    : IMqTransaction
{
    private readonly TransactionNames names = cluster.TransactionNames;
    private readonly TransactionWrites writes = new(cluster);

    // One for each consumer that was passed to Ack, even if its record was rejected.
    private readonly HashSet<Handout> handouts = [];

    private TransactionName? name;
    private Exception? failure;
    private Task lastSend = Task.CompletedTask;
    private bool done;

    // Some messages have been written and are no longer in memory.
    private bool flushed;

    public Task SendAsync(ProducerRecord record) => Send(() => record);

    public Task SendAsync<T>(string topic, T value, string? key = null) =>
        Send(() => new(topic, cluster.Options.Serializer.Encode(value))
        {
            Key = key is null ? null : Encoding.UTF8.GetBytes(key),
        });

    public void Ack(QueueMessage job) => Acknowledge(() =>
    {
        if (job.Inbox is not { } inbox || inbox.Loop != cluster.Loop)
        {
            throw new ArgumentException("The job must come from a QueueConsumer of this client.");
        }

        if (job.Transaction != this)
        {
            Inbox.Reserve(job, this);
            writes.Jobs.Add(job);
        }

        if (job.Renewal?.Exception?.InnerException is MqException { Code: Code.LeaseLost } lost)
        {
            throw new MqException($"cannot acknowledge {job.Record}", lost);
        }
    });

    public void Ack(IGroupConsumer consumer, ConsumerRecord record) => Acknowledge(() =>
    {
        if (consumer is not GroupConsumer { Handout: var handout } || handout.Loop != cluster.Loop)
        {
            throw new ArgumentException("The consumer must be a GroupConsumer of this client.");
        }

        // This comes first, because the abort must not rewind the newer call.
        if (handout.IsOverdue(record))
        {
            throw new MqException(
                Code.StaleEpoch, $"cannot acknowledge {record}: its handler outlasted the PollInterval");
        }

        handouts.Add(handout);
        if (handout.Acks.Claim(this, record) is { } staged)
        {
            writes.Offsets.Add(staged);
        }
    });

    /// <summary>
    /// Fails the transaction and frees a job that gets another outcome. It does nothing once the
    /// function has returned, because the commit may have been sent. The caller must hold the gate.
    /// </summary>
    public void AbortFor(QueueMessage job)
    {
        if (!done)
        {
            failure ??= new MqException(
                Code.InvalidTransactionState,
                $"{job.Record} was nacked, rejected, released or snoozed after the transaction acked it");
            writes.Jobs.Remove(job);
            job.Transaction = null;
        }
    }

    /// <summary>
    /// Runs the function even if the transaction is bound to fail, because its acks tell the
    /// consumers which messages must not count as processed.
    /// </summary>
    public async Task Run(Func<IMqTransaction, Task> work)
    {
        Exception? thrown = null;
        try
        {
            await work(this).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            thrown = e;
        }

        lock (cluster.Loop.Gate)
        {
            done = true;
        }

        var finished = cluster.Loop.Run(() => Finish(thrown), CancellationToken.None);
        if (await finished.ConfigureAwait(false) is { } error)
        {
            ExceptionDispatchInfo.Throw(error);
        }
    }

    /// <summary>
    /// Takes a name for writes that the caller makes itself. The transaction is then never repeated
    /// under another name, which would not have those writes.
    /// </summary>
    public Task<TransactionRef> BeginNow() => cluster.Loop.Run(async () =>
    {
        flushed = true;
        await Write(last: false);
        return name!.Reference;
    });

    /// <summary>Whether the broker has ended the transaction on its own.</summary>
    public static bool IsRetired(MqException e) =>
        e.Code is Code.InvalidProducerEpoch or Code.OutOfOrderSequence
            or Code.UnknownTransaction or Code.TransactionAborted;

    private void Acknowledge(Action claim)
    {
        lock (cluster.Loop.Gate)
        {
            ThrowIfDone();
            try
            {
                // A transaction that has failed still claims the item, so the abort redelivers it.
                claim();
            }
            catch (Exception e)
            {
                failure ??= e;
            }

            ThrowIfFailed();
        }
    }

    private async Task Send(Func<ProducerRecord> make)
    {
        PendingRecord? record = null;
        try
        {
            (record, var destination) = Prepare(make());
            Task added;
            lock (cluster.Loop.Gate)
            {
                ThrowIfDone();
                var previous = lastSend;
                lastSend = added = cluster.Loop.Run(
                    () => Add(previous, record, destination), CancellationToken.None);
            }

            await added.ConfigureAwait(false);
        }
        catch (Exception e)
        {
            lock (cluster.Loop.Gate)
            {
                failure ??= done ? null : e;
            }

            Telemetry.Fail(record?.Activity, e);
            record?.Activity?.Stop();
            throw;
        }
    }

    private UnroutedRecord Prepare(ProducerRecord record)
    {
        if (cluster.Options.OnSend?.Invoke(record) is { } changed)
        {
            record = changed with { ReplayGroup = record.ReplayGroup };
        }

        if (record.IsScheduled)
        {
            throw new MqException(
                Code.InvalidRequest,
                $"a message for topic '{record.Topic}' has Delay or DeliverAt, which a transaction "
                + "does not support; send a job whose handler schedules the message");
        }

        if (SentHeaders.Warning(record) is { } warning)
        {
            names.WarnOnce(warning);
        }

        var activity = Telemetry.Sending(ref record);
        return new(new(record, activity), Destination.Of(record));
    }

    /// <summary>Waits for the previous send, so that messages stay in call order.</summary>
    private async Task Add(Task previous, PendingRecord record, Destination destination)
    {
        await Task.WhenAny(previous);
        try
        {
            ThrowIfFailed();
            var batch = await writes.BatchFor(destination, cancel);
            if (!writes.Fits(batch, record))
            {
                await Write(last: false);
                flushed = true;
                writes.Discard(null);
            }

            writes.Add(batch, record);
        }
        catch (Exception e)
        {
            failure ??= e;
            throw;
        }
    }

    /// <summary>Returns the exception for the application, or null after a commit.</summary>
    private async Task<Exception?> Finish(Exception? thrown)
    {
        await Task.WhenAny(lastSend);
        var error = thrown ?? failure;
        try
        {
            if (error is null && (!writes.IsEmpty || name is not null))
            {
                await Commit();
            }
        }
        catch (Exception e)
        {
            error = e;
        }

        var unknown = error != thrown && error != failure && error is MqOutcomeUnknownException;
        await DropName(abort: !unknown);
        var ownException = error == thrown && thrown != failure;
        if (error is not (null or OperationCanceledException) && !unknown && !ownException)
        {
            error = new MqTransactionAbortedException(error);
        }

        writes.Discard(error);
        writes.Jobs.ForEach(job => job.Inbox!.TransactionEnded(job, error));
        writes.Offsets.ForEach(each => each.Acks.Ended(each, error is null, unknown));
        foreach (var handout in error is null || unknown ? [] : handouts)
        {
            handout.Acks.RewindUnprocessed();
        }

        return error;
    }

    private async Task Commit()
    {
        foreach (var staged in writes.Offsets)
        {
            await staged.Acks.Seal(staged, cancel);
        }

        try
        {
            await WriteAndCommit();
        }
        catch (MqException e) when (IsRetired(e) && !flushed && writes.Jobs.Count == 0)
        {
            // All messages are still in memory, so write them again under a new name. That does not
            // work with jobs, because the abort has ended their leases.
            await DropName(abort: true);
            await WriteAndCommit();
        }
    }

    private async Task WriteAndCommit()
    {
        await Write(last: true);
        await name!.Commit(cancel);
        names.Give(name);
        name = null;
    }

    private async Task Write(bool last)
    {
        name ??= await names.Take(timeoutMs, cancel);
        await writes.Write(name.Reference, last, cancel);
    }

    private async Task DropName(bool abort)
    {
        if (name is not null)
        {
            await (abort ? name.Abort() : Task.CompletedTask);
            names.Give(null);
            name = null;
        }
    }

    private void ThrowIfDone()
    {
        if (done)
        {
            // A background task may swallow the exception.
            cluster.Loop.Warn("a send or ack is not part of its transaction, which has ended");
            throw new InvalidOperationException(
                "The transaction has ended: use it only inside its function.");
        }
    }

    private void ThrowIfFailed()
    {
        if (failure is not null)
        {
            ExceptionDispatchInfo.Throw(failure);
        }
    }
}
