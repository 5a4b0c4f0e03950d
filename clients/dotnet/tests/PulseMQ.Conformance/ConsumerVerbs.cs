using System.Text;

namespace PulseMQ.Conformance;

/// <summary>The three ways of reading.</summary>
internal static class ConsumerVerbs
{
    private const string Closed = "error=CLOSED";

    private static readonly GroupOptions Defaults = new();

    private delegate Task<string> Step<T>(Request request, Func<T, string> describe);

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
        var (next, _) = Steps(consumer, () => { }, (_, _) => { });
        return r => r.Verb switch
        {
            "next" => next(r, Describe),
            "take" => Take(next, r),
            "poll" => Poll(consumer.PollAsync, r, _ => { }),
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
        var records = new Unacked<ConsumerRecord>(record => record, consumer.Ack);
        var handling = Task.CompletedTask;
        ConsumerRecord last = null!;
        var (next, leave) = Steps(consumer, BeforeRead, (record, r) =>
        {
            _ = made["decode"] == "json" ? client.Decode<long>(record) : 0;
            records.Add(last = record, r);
        });
        TransactionVerbs.AckLast[made.Target] = (tx, r) => tx.Ack(consumer, records.Take(last, r));
        return r => r.Verb switch
        {
            "next" => next(r, Describe),
            "take" => Take(next, r),
            "assignment" =>
                Task.FromResult($"owned={assigned - revoked - lost} revoked={revoked} lost={lost}"),
            "seek" => consumer.SeekAsync(r.Partition, r.Offset),
            "pause" => Task.Run(() => consumer.Pause(r.Partition)),
            "resume" => Task.Run(() => consumer.Resume(r.Partition)),
            "leave" => leave(),
            "poll" => PollGroup(r),
            "ack" => Task.Run(() => Ack([.. r.List("offsets").Select(n => records.Held(r, long.Parse(n, null)))])),
            "commit" => Commit(),
            "handle" => Task.Run(() => { handling = Handle(consumer, r); }),
            "handling" => Task.FromResult(Status(handling)),
            "close" => consumer.CloseAsync(r.Timeout),
            _ => throw new NotSupportedException(r.Verb),
        };

        void BeforeRead()
        {
            if (options.AutoMark)
            {
                records.AckReturned();
            }
        }

        void Ack(ConsumerRecord[] held)
        {
            if (held is [var one])
            {
                consumer.Ack(one);
            }
            else
            {
                consumer.Ack(held);
            }
        }

        Task PollGroup(Request r)
        {
            BeforeRead();
            return Poll(consumer.PollAsync, r, record => records.Add(record, r));
        }

        Task Commit()
        {
            records.AckReturned();
            return consumer.CommitAsync();
        }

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
        var jobs = new Unacked<QueueMessage>(job => job.Record, job => job.Ack());
        var (next, _) = Steps(consumer, jobs.AckReturned, (job, r) => jobs.Add(last = job, r));
        TransactionVerbs.AckLast[made.Target] = (tx, r) => tx.Ack(jobs.Take(last, r));
        return r => (r["as"] ?? r.Verb) switch
        {
            "next" => next(r, job => $"{Describe(job.Record)} attempt={job.Attempt}"),
            "ack" => jobs.Take(last, r).AckAsync(),
            "nack" => jobs.Take(last, r).NackAsync(r.Time("delay") ?? default, r["reason"] ?? ""),
            "reject" => jobs.Take(last, r).RejectAsync(r["reason"] ?? ""),
            "release" => jobs.Take(last, r).ReleaseAsync(),
            "snooze" => jobs.Take(last, r).SnoozeAsync(r.Time("delay") ?? default),
            "handle" when r["via"] is not null =>
                Task.Run(() => { handling = consumer.HandleAsync((job, _) => Forward([job.Record], r)); }),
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

    private static Task Handle(GroupConsumer consumer, Request r)
    {
        return r["batches"] == "true"
            ? consumer.HandleBatchesAsync(500, (records, _) => Process(records))
            : consumer.HandleAsync((record, _) => Process([record]));

        async Task Process(IReadOnlyList<ConsumerRecord> records)
        {
            await Forward(records, r);
            if (r["ack"] == "true")
            {
                consumer.Ack(records);
            }
        }
    }

    /// <summary>Sends each value, and waits only if the request has "observe".</summary>
    private static async Task Forward(IReadOnlyList<ConsumerRecord> records, Request r)
    {
        foreach (var record in records)
        {
            var sent = ProducerVerbs.Producers[r["via"]!].SendAsync(new(r["to"]!, record.Value));
            if (r["observe"] == "true")
            {
                try
                {
                    await sent.WaitAsync(r.Time("give_up_after") ?? Timeout.InfiniteTimeSpan);
                }
                catch (Exception e) when (e is SendException or TimeoutException)
                {
                    // The handler still returns normally.
                }
            }
        }
    }

    private static string Status(Task handling) => handling switch
    {
        { IsCompleted: false } => "running=true",
        { Exception.InnerException: { } error } => $"running=false ended={Adapter.Name(error)}",
        _ => "running=false ended=NONE",
    };

    private static async Task<string> Poll(
        Func<int, TimeSpan, CancellationToken, ValueTask<IReadOnlyList<ConsumerRecord>>> poll,
        Request r,
        Action<ConsumerRecord> received)
    {
        var summary = new Summary();
        foreach (var record in await poll(500, r.Time("wait") ?? Timeout.InfiniteTimeSpan, default))
        {
            received(record);
            summary.Add(record);
        }

        return $"{summary}";
    }

    private static async Task<string> Take(Step<ConsumerRecord> next, Request r)
    {
        var summary = new Summary();
        for (var left = r.Count("count"); left > 0; left--)
        {
            if (await next(r, Add) == Closed)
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

    /// <summary>Next takes one step of a loop. After an error or Leave, it starts a new loop.</summary>
    private static (Step<T> Next, Func<Task> Leave) Steps<T>(
        IAsyncEnumerable<T> items, Action beforeRead, Action<T, Request> received)
    {
        var loop = items.GetAsyncEnumerator();
        return (Next, Leave);

        async Task<string> Next(Request request, Func<T, string> describe)
        {
            try
            {
                beforeRead();
                if (!await loop.MoveNextAsync())
                {
                    return Closed;
                }

                received(loop.Current, request);
                return describe(loop.Current);
            }
            catch (Exception e) when (e is MqException or DeserializationException)
            {
                await Leave();
                throw;
            }
        }

        async Task Leave()
        {
            await loop.DisposeAsync();
            loop = items.GetAsyncEnumerator();
        }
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
