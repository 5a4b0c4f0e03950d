namespace PulseMQ.Consuming;

/// <summary>Tracks whether the application is reading, idle or absent.</summary>
internal sealed class ReadActivity
{
    private static readonly TimeSpan IdleAfter = TimeSpan.FromSeconds(1);

    private TimeSpan activeAt = Deadline.Now;
    private TimeSpan? pollingSince;
    private TimeSpan? idleAt;

    /// <summary>The handler calls that are running.</summary>
    public HashSet<HandlerCall> Calls { get; } = [];

    public bool IsReading => pollingSince is not null;

    /// <summary>Canceled when the handler loop starts no more calls.</summary>
    public CancellationToken LoopStopped { get; set; }

    /// <summary>
    /// Returns the age of the oldest running call, or else the time since the last read. A canceled
    /// call doesn't count while the loop can start others.
    /// </summary>
    public TimeSpan Absence(int concurrency)
    {
        if (Calls.Count == 0)
        {
            return pollingSince is null ? Deadline.Now - activeAt : TimeSpan.Zero;
        }

        var hasSlot = !LoopStopped.IsCancellationRequested && Calls.Count(call => call.IsCanceled) < concurrency;
        return Calls.Max(call => hasSlot && call.IsCanceled ? TimeSpan.Zero : Deadline.Now - call.StartedAt);
    }

    /// <summary>Restarts the poll interval.</summary>
    public void Touch() => activeAt = Deadline.Now;

    public void BeginRead() => pollingSince = Deadline.Now;

    public void EndRead()
    {
        Touch();
        idleAt = activeAt - pollingSince >= IdleAfter ? activeAt : idleAt;
        pollingSince = null;
    }

    /// <summary>Returns whether a read has been pending for a second at or after a time.</summary>
    public bool WasIdleSince(TimeSpan time) =>
        idleAt >= time || Deadline.Now - pollingSince >= IdleAfter;
}
