namespace PulseMQ.Network;

/// <summary>A condition variable of the loop's gate.</summary>
internal sealed class Signal(Loop loop)
{
    private TaskCompletionSource? next;

    public void Pulse()
    {
        next?.SetResult();
        next = null;
    }

    /// <summary>Ends at the next pulse.</summary>
    public Task Next() => (next ??= new(TaskCreationOptions.RunContinuationsAsynchronously)).Task;

    /// <summary>Ends at the next pulse, the deadline or the cancellation; it never fails.</summary>
    public async Task Next(Deadline? deadline, CancellationToken cancel = default)
    {
        await Next().WaitAsync(deadline?.Timeout ?? Timeout.InfiniteTimeSpan, cancel)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    /// <summary>
    /// Waits, from any thread, until the condition has held under the gate; false if the time runs
    /// out first.
    /// </summary>
    public async ValueTask<bool> Until(
        Func<bool> condition, Deadline? deadline = null, CancellationToken cancel = default)
    {
        while (true)
        {
            cancel.ThrowIfCancellationRequested();
            Task changed;
            lock (loop.Gate)
            {
                if (condition())
                {
                    return true;
                }

                if (deadline is { Passed: true })
                {
                    return false;
                }

                changed = Next(deadline, cancel);
            }

            await changed.ConfigureAwait(false);
        }
    }
}
