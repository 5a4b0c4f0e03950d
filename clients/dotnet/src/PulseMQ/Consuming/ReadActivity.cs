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

    /// <summary>The age of the oldest running call, or else the time since the last read.</summary>
    public TimeSpan Absence =>
        Calls.Count > 0 ? Deadline.Now - Calls.Min(call => call.StartedAt)
            : pollingSince is null ? Deadline.Now - activeAt
            : TimeSpan.Zero;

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
