namespace PulseMQ.Leasing;

/// <summary>Sends the outcomes of one partition and member id, one SETTLE at a time.</summary>
/// <remarks>
/// A request with only local acks is deferrable. The broker may hold it, so any other outcome
/// is sent in a second request instead of waiting for it.
/// </remarks>
internal sealed class Settler(
    Cluster cluster, string group, string memberId, Ownership ownership, Signal idle)
{
    private const int RangesMax = 1024;

    private readonly Queue<(SettledRange Range, TaskCompletionSource Result)> gathered = new();
    private Task newest = Task.CompletedTask;
    private bool running;

    // The last ack of the deferrable request that is in flight, if there is one.
    private Task? deferred;

    // Whether the gathered outcomes must not be deferred.
    private bool urgent;

    // Whether the worker has stopped leasing from the partition.
    private bool stopped;

    public bool IsBusy => running || deferred is not null;

    /// <summary>While new credit waits for the outcomes, they are not deferrable.</summary>
    public bool Reclaiming { get; set; }

    /// <summary>Without a subscription, the broker would refuse to extend a lost lease.</summary>
    public bool Disconnected { get; set; }

    /// <summary>The broker that last delivered jobs of the partition.</summary>
    public uint Node { get; set; }

    private bool IsDue => gathered.Count > 0 && (urgent || deferred is null);

    public Task Add(
        long offset,
        int attempt,
        Settlement outcome,
        TimeSpan delay = default,
        string reason = "",
        bool deferrable = false)
    {
        var range = RangeOf(offset, attempt, outcome, delay, reason);
        var result = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        gathered.Enqueue((range, result));
        urgent |= !deferrable || stopped;
        StartIfDue();
        newest = result.Task;
        return newest;
    }

    /// <summary>A stopped partition's acks are not deferred, including the queued ones.</summary>
    public void SetStopped(bool value)
    {
        stopped = value;
        urgent |= stopped && gathered.Count > 0;
        StartIfDue();
    }

    /// <summary>Completes when the outcomes added so far have succeeded or failed.</summary>
    public Task Flushed() => Task.WhenAll(Task.WhenAny(newest), Task.WhenAny(deferred ?? newest));

    /// <summary>Returns the requests that ask the broker to hold jobs for a transaction.</summary>
    public IEnumerable<SettleRequest> HoldRequests(
        IEnumerable<QueueMessage> jobs, TransactionRef transaction) =>
        jobs.OrderBy(job => job.Record.Offset)
            .Select(job => RangeOf(job.Record.Offset, job.Attempt, Settlement.Ack, default, ""))
            .Chunk(RangesMax)
            .Select(ranges => Request(ranges) with { Transaction = transaction });

    private static SettledRange RangeOf(
        long offset, int attempt, Settlement outcome, TimeSpan delay, string reason) =>
        new()
        {
            BaseOffset = offset,
            NextOffset = offset + 1,
            Attempt = (uint)attempt,
            Outcome = outcome,
            DelayMs = (uint)delay.TotalMilliseconds,
            Reason = reason == "" ? reason : Failures.Cut(reason),
        };

    /// <summary>The broker also returns LEASE_LOST for an outcome that it has already stored.</summary>
    private static MqException? ErrorOf(SettledRange sent, Failure error, bool maybeStored) =>
        error.Code switch
        {
            Code.None => null,
            Code.LeaseLost when maybeStored && sent.Outcome != Settlement.Extend =>
                new MaybeSettledException(sent.BaseOffset),
            _ => new MqException(error),
        };

    private static void Fail(TaskCompletionSource result, MqException failure)
    {
        result.SetException(failure);
        Loop.Forget(result.Task);
    }

    private void StartIfDue()
    {
        if (!running && IsDue)
        {
            running = true;
            cluster.Loop.Start(Run);
        }
    }

    private async Task Run()
    {
        while (IsDue)
        {
            // Ranges may not overlap: an outcome behind an extension of its record waits a turn.
            SortedList<long, (SettledRange Range, TaskCompletionSource Result)> sent = [];
            while (sent.Count < RangesMax
                && gathered.TryPeek(out var next)
                && sent.TryAdd(next.Range.BaseOffset, next))
            {
                gathered.Dequeue();
            }

            if (urgent || stopped)
            {
                urgent = gathered.Count > 0;
                await Settle(sent.Values);
            }
            else
            {
                deferred = sent.Values[^1].Result.Task;
                cluster.Loop.Start(() => Defer(sent.Values));
            }
        }

        running = false;
        idle.Pulse();
    }

    private async Task Defer(IList<(SettledRange Range, TaskCompletionSource Result)> acks)
    {
        await Settle(acks, deferrable: true);
        deferred = null;
        StartIfDue();
        idle.Pulse();
    }

    private async Task Settle(
        IList<(SettledRange Range, TaskCompletionSource Result)> outcomes,
        bool deferrable = false,
        bool maybeStored = false)
    {
        var request = Request([.. outcomes.Select(each => each.Range)]);

        async Task<SettleResponse> Call(Connection leader)
        {
            request.Deferrable = deferrable && !maybeStored && !Reclaiming;
            try
            {
                return await leader.Call<SettleResponse>(request.Write);
            }
            catch (MqException e) when (cluster.Retries(e) && e.Code != Code.Overloaded)
            {
                maybeStored = true;
                throw;
            }
        }

        try
        {
            var answer = await WithRetries(Call);
            var warned = false;
            foreach (var (outcome, settled) in outcomes.Zip(answer.Ranges))
            {
                var error = ErrorOf(outcome.Range, settled.Error, maybeStored);
                Complete(outcome.Result, settled, error);

                // Nobody awaits a local ack, so its failure must be logged.
                if (!warned
                    && error is not null
                    && outcome.Range.Outcome
                        is not (Settlement.Extend or Settlement.Release or Settlement.Decline))
                {
                    warned = true;
                    Warn(error);
                }
            }
        }
        catch (MqException e)
            when (e.Code is Code.InvalidRequest or Code.InvalidTimeout && outcomes.Count > 1)
        {
            // One invalid outcome rejects the whole request, and must not fail the others.
            foreach (var outcome in outcomes)
            {
                await Settle([outcome], maybeStored: maybeStored);
            }
        }
        catch (MqException e)
        {
            Warn(e);
            foreach (var outcome in outcomes)
            {
                Fail(outcome.Result, e);
            }
        }
    }

    private void Warn(MqException cause) =>
        cluster.Loop.Warn($"jobs from {ownership.Partition} may be redelivered", cause);

    private void Complete(TaskCompletionSource result, SettledResult settled, MqException? error)
    {
        if (settled.Dead > 0)
        {
            cluster.Loop.Warn($"a job from {ownership.Partition} failed permanently; no dead.letter.topic is set");
        }

        if (error is null)
        {
            result.SetResult();
        }
        else
        {
            Fail(result, error);
        }
    }

    private SettleRequest Request(SettledRange[] ranges) =>
        new()
        {
            Group = group,
            MemberId = memberId,
            TopicId = ownership.TopicId,
            Partition = ownership.Partition.Index,
            Ranges = ranges,
        };

    private async Task<SettleResponse> WithRetries(Func<Connection, Task<SettleResponse>> call)
    {
        var (deadline, backoff) = (Deadline.After(cluster.Options.RequestTimeout), Backoff.Retry());
        while (true)
        {
            try
            {
                var (_, leader) = await cluster.Leader(ownership.Partition, Lane.Consume);
                return await call(leader);
            }
            catch (MqException e) when (cluster.Retries(e) && !deadline.Passed)
            {
                var pause = cluster.Metadata.Recover(ownership.Partition, e, backoff);
                if (e is { Retriable: true, Kind: not ErrorKind.Connection }
                    && e.Code is not (Code.Overloaded or Code.NotLeader or Code.ShuttingDown))
                {
                    throw;
                }

                await pause;
            }
        }
    }
}
