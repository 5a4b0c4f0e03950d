namespace PulseMQ.Consuming;

/// <summary>Tracks whether the application is reading or absent.</summary>
internal sealed class ReadActivity
{
    // Milliseconds on the coarse clock, which is cheap enough to read for every message.
    private long activeAt = Environment.TickCount64;

    /// <summary>The handler calls that are running.</summary>
    public HashSet<HandlerCall> Calls { get; } = [];

    public bool IsReading { get; private set; }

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
            return IsReading ? TimeSpan.Zero : TimeSpan.FromMilliseconds(Environment.TickCount64 - activeAt);
        }

        var hasSlot = !LoopStopped.IsCancellationRequested && Calls.Count(call => call.IsCanceled) < concurrency;
        return Calls.Max(call => hasSlot && call.IsCanceled ? TimeSpan.Zero : Deadline.Now - call.StartedAt);
    }

    /// <summary>Restarts the poll interval.</summary>
    public void Touch() => activeAt = Environment.TickCount64;

    public void BeginRead() => IsReading = true;

    public void EndRead()
    {
        Touch();
        IsReading = false;
    }
}
