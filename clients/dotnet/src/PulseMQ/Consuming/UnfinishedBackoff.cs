namespace PulseMQ.Consuming;

/// <summary>
/// Delays the reads of an application that catches Unfinished and reads again without acking, which
/// would otherwise spin. The first such error causes no pause.
/// </summary>
internal sealed class UnfinishedBackoff
{
    private Backoff? backoff;
    private TimeSpan? nextPause;

    /// <summary>When the current or last pause ends.</summary>
    public Deadline End { get; private set; }

    public bool IsPausing => backoff is not null && !End.Passed;

    public void Failed(MqException error)
    {
        nextPause = backoff?.Next(error);
        backoff ??= Backoff.Retry();
    }

    /// <summary>Starts the pause that the last error has caused, if there is one.</summary>
    public void StartRead()
    {
        if (nextPause is { } pause)
        {
            (End, nextPause) = (Deadline.After(pause), null);
        }
    }

    /// <summary>Notes that a record is finished.</summary>
    public void Reset() => (backoff, nextPause) = (null, null);
}
