namespace PulseMQ.Producing;

/// <summary>
/// The sends of one handler call: "Sends from a handler" in docs/protocol/behaviour.md. They may
/// belong to several clients, so the object is its own lock.
/// </summary>
internal sealed class HandlerSends
{
    private static readonly AsyncLocal<HandlerSends?> Ambient = new();

    // The failed sends, except those whose errors the handler is known to have received.
    private List<PendingRecord>? failed;
    private (Action<object> Call, object State)? waiter;
    private int pending;
    private bool ended;

    /// <summary>The call that the running code is part of, if there is one.</summary>
    public static HandlerSends? Current => Ambient.Value;

    /// <summary>
    /// Completes when the producers' buffers have taken the sends. The next call waits for it, so the
    /// buffers bound the number of calls with pending sends.
    /// </summary>
    public Task Buffered { get; private set; } = Task.CompletedTask;

    /// <summary>Whether the consumer has stopped waiting for the sends, so the call finishes nothing.</summary>
    public bool IsAbandoned { get; private set; }

    /// <summary>Starts a call, which is ambient until the calling async method returns.</summary>
    public static HandlerSends Begin() => Ambient.Value = new();

    /// <summary>
    /// Adds a send, unless the handler has returned. "taken" completes once it is buffered. The caller
    /// must hold the producer's gate, so that the send can't end meanwhile.
    /// </summary>
    public void Add(PendingRecord record, Task taken)
    {
        lock (this)
        {
            if (ended)
            {
                return;
            }

            if (failed is [{ ErrorThrown: true }, ..])
            {
                // An error that is already thrown must not cover this send's.
                DropHandled();
            }

            if (!record.Task.IsCompleted)
            {
                record.Call = this;
                pending++;
            }
            else if (!record.Task.IsCompletedSuccessfully)
            {
                AddFailure(record);
            }

            if (!taken.IsCompleted)
            {
                Buffered = Buffered.IsCompleted ? taken : Task.WhenAll(Buffered, taken);
            }
        }
    }

    /// <summary>Notes a failed or canceled send. It must be called before the handler can see the result.</summary>
    public void AddFailure(PendingRecord record)
    {
        lock (this)
        {
            failed ??= [];
            if (!ended && failed.Count == failed.Capacity)
            {
                // A long call must not keep all of its failures. The spare room keeps these scans rare.
                DropHandled();
                failed.EnsureCapacity(2 * failed.Count);
            }

            failed.Add(record);
        }
    }

    /// <summary>Notes that a pending send has its result.</summary>
    public void SendEnded()
    {
        lock (this)
        {
            if (--pending == 0)
            {
                Notify();
            }
        }
    }

    /// <summary>
    /// Takes no more sends, and returns whether any of them can still fail the call. An error that
    /// the application receives later doesn't count as handled.
    /// </summary>
    public bool End()
    {
        lock (this)
        {
            ended = true;
            DropHandled();
            return pending > 0 || failed?.Count > 0;
        }
    }

    /// <summary>
    /// Calls back once, when no send is pending or the call is abandoned. The callback may run under
    /// another client's gate, so it must only signal.
    /// </summary>
    public void WhenEnded(Action<object> callback, object state)
    {
        lock (this)
        {
            waiter = (callback, state);
            if (pending == 0)
            {
                Notify();
            }
        }
    }

    public void Abandon()
    {
        lock (this)
        {
            IsAbandoned = true;
            Notify();
        }
    }

    /// <summary>Waits until no send is pending, or until the wait is canceled.</summary>
    public async Task Wait(CancellationToken cancel)
    {
        var done = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        WhenEnded(state => ((TaskCompletionSource)state).SetResult(), done);
        await done.Task.WaitAsync(cancel).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    /// <summary>
    /// Returns the error that fails the call, if there is one, once no send is pending. Flush and
    /// close then don't report the call's failures again.
    /// </summary>
    public Exception? TakeError()
    {
        failed?.ForEach(record => record.MarkErrorReceived());
        return failed switch
        {
            null or [] => null,
            [{ Task.IsCanceled: true }, ..] => new OperationCanceledException("A send of the handler was canceled."),
            [var first, ..] => first.Error,
        };
    }

    private void Notify()
    {
        waiter?.Call(waiter.Value.State);
        waiter = null;
    }

    /// <summary>
    /// Forgets the errors that the handler has received. Task.WhenAll observes every error even if
    /// nobody awaits it, and throws only the first. So observed errors count only next to a thrown one.
    /// </summary>
    private void DropHandled()
    {
        if (failed is not null && failed.Exists(record => record.ErrorThrown))
        {
            failed.RemoveAll(record => record.ErrorReceived);
        }
    }
}
