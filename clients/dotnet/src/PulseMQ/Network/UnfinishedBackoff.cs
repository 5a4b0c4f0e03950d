namespace PulseMQ.Network;

/// <summary>
/// Delays the reads of an application that catches Unfinished and reads again without acking, which
/// would otherwise spin. The first such error causes no pause.
/// </summary>
internal sealed class UnfinishedBackoff
{
    private Backoff? backoff;

    /// <summary>When the current or last pause ends.</summary>
    public Deadline End { get; private set; }

    public bool IsPausing => backoff is not null && !End.Passed;

    public void Failed(MqException error)
    {
        End = backoff is null ? default : Deadline.After(backoff.Next(error));
        backoff ??= Backoff.Retry();
    }

    /// <summary>Notes that a message is finished.</summary>
    public void Reset() => backoff = null;
}
