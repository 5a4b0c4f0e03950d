using System.Text;

namespace PulseMQ.Conformance;

/// <summary>The three ways of reading.</summary>
internal static class ConsumerVerbs
{
    private const string Closed = "error=CLOSED";

    private static readonly GroupOptions Defaults = new();

    private delegate Task<string> Step<T>(Func<T, string> describe);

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
        var next = Steps(consumer, _ => { });
        return r => r.Verb switch
        {
            "next" => next(Describe),
            "take" => Take(next, r),
            "poll" => Poll(consumer.PollAsync, r),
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
            FetchBytes = made.Count("fetch_bytes") ?? Defaults.FetchBytes,
            BufferBytes = made.Count("buffer_bytes") ?? Defaults.BufferBytes,
            InstanceId = made["instance"] ?? "",
            SessionTimeout = made.Time("session_timeout") ?? Defaults.SessionTimeout,
            PollInterval = made.Time("poll_interval") ?? Defaults.PollInterval,
            CommitInterval = made.Time("commit_interval") ?? Defaults.CommitInterval,
            AutoMark = made["auto_commit"] != "false",
            OnAssigned = (_, partitions) => Task.WhenAll(
                Counted(assigned += partitions.Count, "throw"),
                Task.Delay(made.Time("assign_delay") ?? default)),
            OnRevoked = (_, partitions) => Counted(revoked += partitions.Count, "throw", "throw_on_revoke"),
            OnLost = (_, partitions) => Counted(lost += partitions.Count, "throw", "throw_on_revoke"),
        };
        var consumer = client.CreateGroupConsumer(made.Group, [made.Topic], options);
        var next = Steps(consumer, record =>
        {
            _ = made["decode"] == "json" ? client.Decode<long>(record) : 0;
            TransactionVerbs.AckLast[made.Target] = tx => tx.Ack(consumer, record);
        });
        return r => r.Verb switch
        {
            "next" => next(Describe),
            "take" => Take(next, r),
            "assignment" =>
                Task.FromResult($"owned={assigned - revoked - lost} revoked={revoked} lost={lost}"),
            "seek" => consumer.SeekAsync(r.Partition, r.Offset),
            "pause" => Task.Run(() => consumer.Pause(r.Partition)),
            "resume" => Task.Run(() => consumer.Resume(r.Partition)),
            "poll" => Poll(consumer.PollAsync, r),
            "commit" => consumer.CommitAsync(),
            "close" => consumer.CloseAsync(r.Timeout),
            _ => throw new NotSupportedException(r.Verb),
        };

        Task<int> Counted(int count, params string?[] failing) => failing.Contains(made["callbacks"])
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
        var handling = Task.CompletedTask;
        var next = Steps(consumer, message =>
        {
            last = message;
            TransactionVerbs.AckLast[made.Target] = tx => tx.Ack(message);
        });
        return r => (r["as"] ?? r.Verb) switch
        {
            "next" => next(job => $"{Describe(job.Record)} attempt={job.Attempt}"),
            "ack" => last.AckAsync(),
            "nack" => last.NackAsync(r.Time("delay") ?? default, r["reason"] ?? ""),
            "reject" => last.RejectAsync(r["reason"] ?? ""),
            "release" => last.ReleaseAsync(),
            "snooze" => last.SnoozeAsync(r.Time("delay") ?? default),
            "handle" => Task.Run(() => { handling = Handle(consumer, r); }),
            "handling" => Task.FromResult(Status(handling)),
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

    private static string Status(Task handling) => handling switch
    {
        { IsCompleted: false } => "running=true",
        { Exception.InnerException: { } error } => $"running=false ended={Adapter.Name(error)}",
        _ => "running=false ended=NONE",
    };

    private static async Task<string> Poll(
        Func<int, TimeSpan, CancellationToken, ValueTask<IReadOnlyList<ConsumerRecord>>> poll,
        Request r)
    {
        var summary = new Summary();
        foreach (var record in await poll(500, r.Time("wait") ?? Timeout.InfiniteTimeSpan, default))
        {
            summary.Add(record);
        }

        return $"{summary}";
    }

    private static async Task<string> Take(Step<ConsumerRecord> next, Request r)
    {
        var summary = new Summary();
        for (var left = r.Count("count"); left > 0; left--)
        {
            if (await next(Add) == Closed)
            {
                return Closed;
            }
        }

        return $"{summary}";

        string Add(ConsumerRecord record)
        {
            summary.Add(record);
            return "";
        }
    }

    /// <summary>Takes one step of the loop at each call; after an error it is begun anew.</summary>
    private static Step<T> Steps<T>(IAsyncEnumerable<T> items, Action<T> received)
    {
        var loop = items.GetAsyncEnumerator();
        return async describe =>
        {
            try
            {
                if (!await loop.MoveNextAsync())
                {
                    return Closed;
                }

                received(loop.Current);
                return describe(loop.Current);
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
