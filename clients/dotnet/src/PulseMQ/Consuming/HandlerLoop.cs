using System.Runtime.ExceptionServices;

namespace PulseMQ.Consuming;

/// <summary>
/// One run of a group's handler: "Group handlers" in docs/protocol/behaviour.md. Each of its tasks
/// takes the records of a free partition and calls the handler. They run outside the client's loop.
/// </summary>
internal sealed class HandlerLoop(
    Cluster cluster,
    string group,
    GroupOptions options,
    Handout handout,
    int max,
    bool keepTurns,
    Func<IReadOnlyList<ConsumerRecord>, CancellationToken, Task> handler)
{
    // Only partitions whose batch has outlasted the poll interval have a limit.
    private readonly Dictionary<Partition, PollLimit> limits = [];
    private Exception? failure;
    private Func<Partition, int>? limitOf;

    public async Task Run(CancellationToken cancel)
    {
        cancel.ThrowIfCancellationRequested();
        handout.BeginHandling(AdaptLimit, keepTurns);
        var working = RunTasks(cancel);
        await working.WaitAsync(handout.GaveUp).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (Volatile.Read(ref failure) is { } first)
        {
            ExceptionDispatchInfo.Throw(first);
        }

        cancel.ThrowIfCancellationRequested();
    }

    private async Task RunTasks(CancellationToken cancel)
    {
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(cancel);
        using var reading = new SemaphoreSlim(1);
        var tasks = Enumerable.Range(0, options.Concurrency)
            .Select(_ => Task.Run(() => Work(reading, stop, cancel), CancellationToken.None));
        await Task.WhenAll(tasks).ConfigureAwait(false);
        await handout.EndHandling().ConfigureAwait(false);
    }

    private async Task Work(SemaphoreSlim reading, CancellationTokenSource stop, CancellationToken cancel)
    {
        try
        {
            while (await Next(reading, stop.Token) is { } call)
            {
                await Process(call, stop, cancel);
            }
        }
        catch (OperationCanceledException) when (stop.IsCancellationRequested)
        {
            // The loop was canceled, or another task has failed.
        }
        catch (Exception e)
        {
            Fail(e, stop);
        }
    }

    /// <summary>Waits for the next call; null once the consumer is closed.</summary>
    private async ValueTask<HandlerCall?> Next(SemaphoreSlim reading, CancellationToken stop)
    {
        while (true)
        {
            await reading.WaitAsync(stop);
            try
            {
                return await handout.BeginCall(limitOf ??= LimitOf, stop);
            }
            catch (MqException e) when (e.Kind == ErrorKind.Closed)
            {
                return null;
            }
            catch (PartitionException e) when (!e.Stopped)
            {
                cluster.Loop.Warn($"group {group} continues at another offset", e);
            }
            catch (PartitionException e)
                when (e.Temporary || e.Code is Code.UnknownTopic or Code.InvalidPartition)
            {
                // The reader has logged the error. It resumes, or waits for the next assignment.
            }
            catch (MqException e) when (e.Temporary)
            {
                WarnOf(e);
            }
            finally
            {
                reading.Release();
            }
        }
    }

    private async ValueTask Process(HandlerCall call, CancellationTokenSource stop, CancellationToken cancel)
    {
        var succeeded = false;
        var sends = call.Sends = HandlerSends.Begin();
        using var work = cancel.CanBeCanceled
            ? CancellationTokenSource.CreateLinkedTokenSource(cancel, call.Canceled)
            : null;
        try
        {
            foreach (var record in call.Records!)
            {
                Telemetry.Received(cluster, record, group);
            }

            await handler(call.Records, work?.Token ?? call.Canceled);
            succeeded = true;
        }
        catch (Exception e)
        {
            if (!call.IsCanceled)
            {
                Fail(e, stop);
            }
        }

        var sending = sends.End() && succeeded;
        if (sending)
        {
            await sends.Buffered.WaitAsync(call.Canceled).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        lock (cluster.Loop.Gate)
        {
            AdaptLimit(call);
            handout.HandlerEnded(call);
            if (!sending)
            {
                handout.EndCall(call, succeeded);
                return;
            }

            handout.AwaitSends(call);
        }

        _ = EndAfterSends(call, sends, stop, cancel);
    }

    private async Task EndAfterSends(
        HandlerCall call, HandlerSends sends, CancellationTokenSource stop, CancellationToken cancel)
    {
        var error = await sends.Wait(call.Canceled);
        if (error is OperationCanceledException && !cancel.IsCancellationRequested)
        {
            // The application would mistake a cancellation for its own shutdown.
            error = new MqException(
                ErrorKind.SendsFailed,
                $"{call.Owned.Partition} offset {call.FirstOffset} will be redelivered",
                error);
        }

        if (error is not null)
        {
            sends.MarkReported();
            Fail(error, stop);
        }

        lock (cluster.Loop.Gate)
        {
            handout.EndCall(call, error is null);
        }
    }

    private void Fail(Exception error, CancellationTokenSource stop)
    {
        Interlocked.CompareExchange(ref failure, error, null);
        stop.Cancel();
    }

    private void WarnOf(MqException error)
    {
        lock (cluster.Loop.Gate)
        {
            if (cluster.MayWarnOf("handling", error))
            {
                cluster.Loop.Warn($"the handler of group {group} is waiting for an error to end", error);
            }
        }
    }

    private int LimitOf(Partition partition) =>
        limits.Count > 0 && limits.TryGetValue(partition, out var limit) ? Math.Min(max, limit.Current) : max;

    private void AdaptLimit(HandlerCall call)
    {
        var took = Deadline.Now - call.StartedAt;
        if (took > options.PollInterval)
        {
            limits.TryAdd(call.Owned.Partition, new(options.PollInterval));
        }

        limits.GetValueOrDefault(call.Owned.Partition)?.After(call.Count, took);
    }
}
