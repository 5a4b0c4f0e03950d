using System.Text;

namespace PulseMQ.Conformance;

/// <summary>The three ways of reading.</summary>
internal static class ConsumerVerbs
{
    private static readonly GroupOptions Defaults = new();

    public static async Task<Verbs> Consumer(MqClient client, Request made)
    {
        var options = new ConsumerOptions
        {
            Push = made["mode"] == "push",
            Reset = made.Place("reset"),
            FetchBytes = made.Count("fetch_bytes") ?? Defaults.FetchBytes,
            BufferBytes = made.Count("buffer_bytes") ?? Defaults.BufferBytes,
        };
        var consumer = client.CreateConsumer(options);
        await consumer.AssignAsync(made.Topic, made.Start);
        var next = Steps(consumer, Describe);
        return r => r.Verb switch
        {
            "next" => next(),
            "seek" => consumer.SeekAsync(r.Partition, r.Offset),
            "pause" => Task.Run(() => consumer.Pause(r.Partition)),
            "resume" => Task.Run(() => consumer.Resume(r.Partition)),
            "close" => consumer.DisposeAsync().AsTask(),
            _ => throw new NotSupportedException(r.Verb),
        };
    }

    public static Verbs Group(MqClient client, Request made)
    {
        var (assigned, revoked, lost) = (0, 0, 0);
        var options = new GroupOptions
        {
            Start = made.Start,
            InstanceId = made["instance"] ?? "",
            SessionTimeout = made.Time("session_timeout") ?? Defaults.SessionTimeout,
            PollInterval = made.Time("poll_interval") ?? Defaults.PollInterval,
            CommitInterval = made.Time("commit_interval") ?? Defaults.CommitInterval,
            AutoMark = made["auto_commit"] != "false",
            OnAssigned = (_, partitions) => Task.WhenAll(
                Counted(assigned += partitions.Count),
                Task.Delay(made.Time("assign_delay") ?? default)),
            OnRevoked = (_, partitions) => Counted(revoked += partitions.Count),
            OnLost = (_, partitions) => Counted(lost += partitions.Count),
        };
        var consumer = client.CreateGroupConsumer(made.Group, [made.Topic], options);
        var next = Steps(consumer, record =>
        {
            _ = made["decode"] == "json" ? client.Decode<long>(record) : 0;
            TransactionVerbs.AckLast[made.Target] = tx => tx.Ack(consumer, record);
            return Describe(record);
        });
        return r => r.Verb switch
        {
            "next" => next(),
            "assignment" =>
                Task.FromResult($"owned={assigned - revoked - lost} revoked={revoked} lost={lost}"),
            "seek" => consumer.SeekAsync(r.Partition, r.Offset),
            "pause" => Task.Run(() => consumer.Pause(r.Partition)),
            "resume" => Task.Run(() => consumer.Resume(r.Partition)),
            "poll" => Poll(),
            "commit" => consumer.CommitAsync(),
            "close" => consumer.CloseAsync(r.Timeout),
            _ => throw new NotSupportedException(r.Verb),
        };

        async Task<string> Poll() =>
            $"count={(await consumer.PollAsync(100, TimeSpan.FromDays(1))).Count}";

        Task<int> Counted(int count) => made["callbacks"] == "throw"
            ? throw new InvalidOperationException("the callback failed")
            : Task.FromResult(count);
    }

    public static Verbs Queue(MqClient client, Request made)
    {
        var options = new QueueOptions
        {
            Start = made.Start,
            SessionTimeout = made.Time("session_timeout") ?? Defaults.SessionTimeout,
            AckTimeout = made.Time("ack_timeout"),
            Prefetch = made.Count("prefetch"),
        };
        var consumer = client.CreateQueueConsumer(made.Group, [made.Topic], options);
        QueueMessage last = null!;
        var next = Steps(consumer, message =>
        {
            last = message;
            TransactionVerbs.AckLast[made.Target] = tx => tx.Ack(message);
            return $"{Describe(message.Record)} attempt={message.Attempt}";
        });
        return r => (r["as"] ?? r.Verb) switch
        {
            "next" => next(),
            "ack" => last.AckAsync(),
            "nack" => last.NackAsync(r.Time("delay") ?? default, r["reason"] ?? ""),
            "reject" => last.RejectAsync(r["reason"] ?? ""),
            "release" => last.ReleaseAsync(),
            "snooze" => last.SnoozeAsync(r.Time("delay") ?? default),
            "handle" => Task.Run(() => { _ = Handle(consumer, r); }),
            "extend" => last.ExtendAsync(r.Time("delay") ?? default),
            "close" => consumer.CloseAsync(r.Timeout),
            _ => throw new NotSupportedException(r.Verb),
        };
    }

    private static Task Handle(QueueConsumer consumer, Request r) => r["reply_to"] is { } replies
        ? consumer.RespondAsync([replies], (job, _) => job.Record.Text == "throw"
            ? throw new InvalidOperationException("refused")
            : Task.FromResult(job.Record.Value))
        : consumer.HandleAsync<long>((number, _, stop) => number < 0
            ? throw new InvalidOperationException("the number is negative")
            : Task.Delay(number == 0 ? Timeout.Infinite : 0, stop));

    /// <summary>Takes one step of the loop at each call; after an error it is begun anew.</summary>
    private static Func<Task<string>> Steps<T>(IAsyncEnumerable<T> items, Func<T, string> describe)
    {
        var loop = items.GetAsyncEnumerator();
        return async () =>
        {
            try
            {
                return await loop.MoveNextAsync() ? describe(loop.Current) : "error=CLOSED";
            }
            catch (Exception e) when (e is MqException or DeserializationException)
            {
                await loop.DisposeAsync();
                loop = items.GetAsyncEnumerator();
                throw;
            }
        };
    }

    private static string Describe(ConsumerRecord r)
    {
        var headers = r.Headers.Select(
            h => Request.Hex(Encoding.UTF8.GetBytes(h.Name)) + ":" + Request.Hex(h.Value));
        return $"partition={r.Partition.Number} offset={r.Offset} timestamp={r.Timestamp}"
            + $" key={Request.Hex(r.Key)} value={Request.Hex(r.Value)}"
            + $" headers={string.Join(',', headers)}";
    }
}
