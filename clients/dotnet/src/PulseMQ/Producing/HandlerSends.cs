namespace PulseMQ.Producing;

/// <summary>
/// The sends of one handler call: "Sends from a handler" in docs/protocol/behaviour.md. They may
/// belong to several clients, so the object is its own lock.
/// </summary>
internal sealed class HandlerSends
{
    private static readonly AsyncLocal<HandlerSends?> Ambient = new();

    private List<PendingRecord>? records;
    private bool ended;

    /// <summary>The call that the running code is part of, if there is one.</summary>
    public static HandlerSends? Current => Ambient.Value;

    /// <summary>
    /// Completes when the producers' buffers have taken the sends. The next call waits for it, so the
    /// buffers bound the number of calls with pending sends.
    /// </summary>
    public Task Buffered { get; private set; } = Task.CompletedTask;

    /// <summary>Starts a call, which is ambient until the calling async method returns.</summary>
    public static HandlerSends Begin() => Ambient.Value = new();

    /// <summary>Adds a send, unless the handler has returned. "taken" completes once it is buffered.</summary>
    public void Add(PendingRecord record, Task taken)
    {
        lock (this)
        {
            if (ended)
            {
                return;
            }

            records ??= [];
            if (records.Count > 0 && records.Count == records.Capacity)
            {
                // A long call must not keep all of its sends. The spare room keeps these scans rare.
                records.RemoveAll(IsDone);
                records.EnsureCapacity(2 * records.Count);
            }

            records.Add(record);
            if (!taken.IsCompleted)
            {
                Buffered = Buffered.IsCompleted ? taken : Task.WhenAll(Buffered, taken);
            }
        }
    }

    /// <summary>Takes no more sends, and returns whether any of them can still fail the call.</summary>
    public bool End()
    {
        lock (this)
        {
            ended = true;
            records?.RemoveAll(IsDone);
            return records?.Count > 0;
        }
    }

    /// <summary>
    /// Waits for the sends after End has returned true. Returns the first error that nobody has
    /// received, or null if there is none or the wait was canceled.
    /// </summary>
    public async Task<Exception?> Wait(CancellationToken cancel)
    {
        // Newest first, because the older sends have usually finished by then.
        for (var i = records!.Count - 1; i >= 0 && !cancel.IsCancellationRequested; i--)
        {
            // Awaiting the task itself would count as receiving its error.
            if (records[i].Task is { IsCompleted: false } result)
            {
                await ((Task)Task.WhenAny(result)).WaitAsync(cancel)
                    .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
        }

        // Code that is awaiting a failed send may not have resumed yet. A flush waits four times as
        // long, so it doesn't report the same failure.
        const int Steps = 5;
        for (var step = 0; step < Steps && !cancel.IsCancellationRequested && !records.TrueForAll(IsDone); step++)
        {
            await Task.Delay(Deadline.Grace / (4 * Steps), CancellationToken.None).ConfigureAwait(false);
        }

        return cancel.IsCancellationRequested ? null : records.Find(record => !IsDone(record)) switch
        {
            null => null,
            { Task.IsCanceled: true } => new OperationCanceledException("A send of the handler was canceled."),
            var failed => failed.Error,
        };
    }

    /// <summary>Keeps flush and close from reporting the failures, because they have failed the call.</summary>
    public void MarkReported() => records!.ForEach(record => record.MarkErrorReceived());

    private static bool IsDone(PendingRecord record) =>
        record.Task.IsCompletedSuccessfully || record.ErrorReceived;
}
