using System.Runtime.ExceptionServices;
using System.Threading.Channels;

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
    // The calls whose sends have ended. The producers' buffers bound their number.
    private readonly Channel<LinkedListNode<SendingCall>> sent =
        Channel.CreateUnbounded<LinkedListNode<SendingCall>>(new() { SingleReader = true });
    private Exception? failure;

    private Action<object> OnSent => field ??= call => sent.Writer.TryWrite((LinkedListNode<SendingCall>)call);

    public async Task Run(CancellationToken cancel)
    {
        cancel.ThrowIfCancellationRequested();
        handout.BeginHandling(keepTurns);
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
        var ending = Task.Run(() => EndCallsAfterSends(stop, cancel), CancellationToken.None);
        var tasks = Enumerable.Range(0, options.Concurrency)
            .Select(_ => Task.Run(() => Work(reading, stop, cancel), CancellationToken.None));
        await Task.WhenAll(tasks).ConfigureAwait(false);
        await handout.EndHandling().ConfigureAwait(false);
        sent.Writer.Complete();
        await ending.ConfigureAwait(false);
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
            try
            {
                lock (cluster.Loop.Gate)
                {
                    if (handout.TryBeginCall(max, stop) is { } call)
                    {
                        return call;
                    }
                }

                return await WaitForCall(reading, stop);
            }
            catch (MqException e) when (e.Kind == ErrorKind.Closed)
            {
                return null;
            }
            catch (PartitionException e) when (!e.Stopped)
            {
                await handout.CommitGap(e, stop);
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
        }
    }

    /// <summary>The idle tasks wait in turn, so that new records wake only one of them.</summary>
    private async Task<HandlerCall> WaitForCall(SemaphoreSlim reading, CancellationToken stop)
    {
        await reading.WaitAsync(stop);
        try
        {
            return await handout.BeginCall(max, stop);
        }
        finally
        {
            reading.Release();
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
        if (sending && !sends.Buffered.IsCompleted)
        {
            await sends.Buffered.WaitAsync(call.Canceled).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        lock (cluster.Loop.Gate)
        {
            if (sending && !call.IsCanceled)
            {
                sends.WhenEnded(OnSent, handout.AwaitSends(call));
            }

            handout.EndCall(call, succeeded);
        }
    }

    private async Task EndCallsAfterSends(CancellationTokenSource stop, CancellationToken cancel)
    {
        // Sends end a batch at a time, so their calls share one turn at the gate.
        const int CallsMax = 1024;
        List<(LinkedListNode<SendingCall> Call, bool Stored)> ended = [];
        while (await sent.Reader.WaitToReadAsync(CancellationToken.None))
        {
            while (ended.Count < CallsMax && sent.Reader.TryRead(out var call))
            {
                ended.Add((call, !call.Value.Sends.IsAbandoned && CheckSends(call.Value, stop, cancel)));
            }

            lock (cluster.Loop.Gate)
            {
                ended.ForEach(each => handout.EndSends(each.Call, each.Stored));
            }

            ended.Clear();
        }
    }

    /// <summary>Returns whether a call's sends are stored, and otherwise fails the loop.</summary>
    private bool CheckSends(SendingCall call, CancellationTokenSource stop, CancellationToken cancel)
    {
        if (call.Sends.TakeError() is not { } error)
        {
            return true;
        }

        if (error is OperationCanceledException && !cancel.IsCancellationRequested)
        {
            // The application would mistake a cancellation for its own shutdown.
            error = new MqException(
                ErrorKind.SendsFailed,
                $"{call.Owned.Partition} offset {call.FirstOffset} will be redelivered",
                error);
        }

        Fail(error, stop);
        return false;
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
}
