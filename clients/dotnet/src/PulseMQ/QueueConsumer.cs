namespace PulseMQ;

/// <summary>
/// A worker in a queue group. Each job is leased to one worker and acknowledged individually.
/// Delivery is at least once, and unordered by default. Any number of tasks can read from it.
/// </summary>
public sealed class QueueConsumer : IQueueConsumer
{
    private readonly Cluster cluster;
    private readonly QueueMember member;
    private readonly int concurrency;

    internal QueueConsumer(Cluster cluster, string group, string[] topics, QueueOptions options)
    {
        options.Validate();
        (this.cluster, Group, concurrency) = (cluster, group, options.Concurrency);
        var join = Membership.Request(
            GroupKind.Queue, group, topics, options.Pattern, options.SessionTimeout);
        member = new(cluster, join, options);
    }

    /// <inheritdoc/>
    public string Group { get; }

    /// <inheritdoc/>
    public async ValueTask<IReadOnlyList<QueueMessage>> PollAsync(
        int max, TimeSpan timeout, CancellationToken cancel = default)
    {
        Require.Positive(max, nameof(max));
        var messages = await member.Inbox.Poll(max, Deadline.After(timeout), cancel)
            .ConfigureAwait(false);
        messages.ForEach(message => Telemetry.Received(cluster, message.Record, Group));
        return messages;
    }

    /// <summary>
    /// Yields each job as it arrives, until the consumer is closed. Ack or otherwise settle each job
    /// before the next iteration, or it nacks the job and throws <see cref="ErrorKind.Unfinished"/>.
    /// A loop that exits early nacks its unsettled job. If it exits after the token was canceled, the
    /// job is released without counting an attempt.
    /// </summary>
    public async IAsyncEnumerator<QueueMessage> GetAsyncEnumerator(
        CancellationToken cancellationToken = default)
    {
        Polling.Poll<QueueMessage> poll = PollAsync;
        while (await Polling.Next(poll, cancellationToken).ConfigureAwait(false) is { } job)
        {
            job.InLoop = true;
            try
            {
                yield return job;
                cancellationToken.ThrowIfCancellationRequested();
                member.Inbox.MoveOn(job);
            }
            finally
            {
                var (outcome, reason) = cancellationToken.IsCancellationRequested
                    ? (Settlement.Release, "")
                    : (Settlement.Nack, "the worker's loop exited before the job finished");
                member.Inbox.Pass(job, outcome, reason);
            }
        }
    }

    /// <inheritdoc/>
    public async Task HandleAsync(
        Func<QueueMessage, CancellationToken, Task> handler, CancellationToken cancel = default)
    {
        var parallel = new ParallelOptions
        {
            MaxDegreeOfParallelism = concurrency,
            CancellationToken = cancel,
        };
        try
        {
            await Parallel.ForAsync(0, concurrency, parallel, (_, stop) => Work(handler, stop)).ConfigureAwait(false);
        }
        catch (MqException e)
        {
            // Without a handler, the worker would only keep jobs from the other workers.
            lock (cluster.Loop.Gate)
            {
                member.Inbox.Status.Fail(e);
            }

            throw;
        }
        finally
        {
            await member.Inbox.SendsEnded().ConfigureAwait(false);
        }
    }

    /// <inheritdoc/>
    public Task HandleAsync<T>(
        Func<T, QueueMessage, CancellationToken, Task> handler,
        CancellationToken cancel = default) =>
        HandleAsync((job, stop) => handler(job.ValueAs<T>(), job, stop), cancel);

    /// <inheritdoc/>
    public async Task RespondAsync<TReply>(
        IEnumerable<string> replyTopics,
        Func<QueueMessage, CancellationToken, Task<TReply>> handler,
        CancellationToken cancel = default)
    {
        string[] allowed = [.. replyTopics];
        Require.Positive(allowed.Length, "replyTopics.Count");
        var producer = new Producer(cluster, new());
        await using (producer.ConfigureAwait(false))
        {
            var responder = new Responder(producer, allowed);
            await HandleAsync(
                (job, stop) => responder.Handle(job, work => Respond(job, work), stop),
                cancel).ConfigureAwait(false);
        }

        async Task<byte[]?> Respond(QueueMessage job, CancellationToken work) =>
            cluster.Options.Serializer.Encode(await handler(job, work).ConfigureAwait(false));
    }

    /// <inheritdoc/>
    public void Pause() => member.Pause(true);

    /// <inheritdoc/>
    public void Resume() => member.Pause(false);

    /// <inheritdoc/>
    public Task CloseAsync(TimeSpan timeout) =>
        cluster.Loop.Run(() => member.Close(Deadline.After(timeout), true));

    /// <summary>Closes the consumer, waiting up to 30 seconds.</summary>
    public ValueTask DisposeAsync() => new(CloseAsync(Deadline.CloseTimeout));

    /// <summary>Works like <see cref="DisposeAsync"/>, but blocks.</summary>
    public void Dispose() => DisposeAsync().AsTask().GetAwaiter().GetResult();

    internal MqException? CurrentFault() => member.CurrentFault();

    private async ValueTask Work(Func<QueueMessage, CancellationToken, Task> handler, CancellationToken stop)
    {
        Polling.Poll<QueueMessage> poll = PollAsync;
        while (true)
        {
            try
            {
                while (await Polling.Next(poll, stop) is { } job)
                {
                    job.InLoop = true;
                    await Process(job, handler, stop);
                }

                return;
            }
            catch (PartitionException e) when (!e.Stopped)
            {
                cluster.Loop.Warn($"group {Group} could not read some jobs", e);
            }
            catch (MqException e) when (member.Inbox.Status.Survives(e))
            {
                // The member has logged the error, and keeps trying.
            }
        }
    }

    private async Task Process(
        QueueMessage message,
        Func<QueueMessage, CancellationToken, Task> handler,
        CancellationToken stop)
    {
        using var work = CancellationTokenSource.CreateLinkedTokenSource(stop, message.LeaseLost);
        var sends = HandlerSends.Begin();
        try
        {
            await Telemetry.Process(message.Record, Group, handler, message, work.Token);
        }
        catch (Exception e)
        {
            sends.End();
            await Fail(message, e, stop);
            return;
        }

        if (!sends.End() || message.Outcome is not null)
        {
            member.Inbox.Pass(message, Settlement.Ack);
            return;
        }

        await sends.Buffered.WaitAsync(message.LeaseLost).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        member.Inbox.AddSending(1);
        _ = AckAfterSends(message, sends, stop);
    }

    private async Task AckAfterSends(QueueMessage message, HandlerSends sends, CancellationToken stop)
    {
        try
        {
            // A job whose lease is lost is never acked, so that wait may end early.
            await sends.Wait(message.LeaseLost);
            if (message is { IsLost: false, Outcome: null, Transaction: null } && sends.TakeError() is { } error)
            {
                await Fail(message, error, stop);
            }
            else
            {
                member.Inbox.Pass(message, Settlement.Ack);
            }
        }
        finally
        {
            member.Inbox.AddSending(-1);
        }
    }

    private async Task Fail(QueueMessage message, Exception error, CancellationToken stop)
    {
        if (error is OperationCanceledException && (stop.IsCancellationRequested || message.IsLost))
        {
            member.Inbox.Pass(message, Settlement.Release);
            return;
        }

        var failure = Failures.Printable(error);
        cluster.Loop.Warn($"the handler failed for {message.Record}", failure);
        if (error is DeserializationException && message is { IsLastAttempt: true, Outcome: null })
        {
            await SnoozeUnlessDeadLettered(message);
        }

        member.Inbox.Pass(message, Settlement.Nack, Failures.Reason(failure));
    }

    /// <summary>Returns the group's own dead-letter topic, or else the topic's.</summary>
    private async Task<string> DeadLetterTopicOf(string topic)
    {
        const string Key = "dead.letter.topic";
        var admin = new Admin(cluster);
        var own = (await admin.GetQueueConfigAsync(Group)).GetValueOrDefault(Key, "@topic");
        return own != "@topic" && own != topic
            ? own
            : (await admin.DescribeTopicAsync(topic)).Settings.GetValueOrDefault(Key, "");
    }

    /// <summary>Keeps a job that cannot be read from being skipped.</summary>
    private async Task SnoozeUnlessDeadLettered(QueueMessage message)
    {
        MqException? unknown = null;
        try
        {
            if (await DeadLetterTopicOf(message.Record.Partition.Topic) != "")
            {
                return;
            }
        }
        catch (MqException e)
        {
            unknown = e;
        }

        cluster.Loop.Warn(
            $"{message.Record} cannot be read or dead-lettered, and will be retried in a minute",
            unknown);
        _ = message.SnoozeAsync(TimeSpan.FromMinutes(1));
    }
}
