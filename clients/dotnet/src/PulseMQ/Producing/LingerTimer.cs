namespace PulseMQ.Producing;

/// <summary>One timer for all of a producer's lingering batches.</summary>
internal sealed class LingerTimer(Loop loop, Linger linger)
{
    private readonly Signal changed = new(loop);
    private TimeSpan? firesAt;

    /// <summary>Makes sure that the timer fires when the oldest batch is due.</summary>
    public void Update()
    {
        var due = linger.NextEnd;
        if (firesAt is null && due is not null)
        {
            firesAt = due;
            loop.Start(Run);
        }
        else if (due is null || due < firesAt - Linger.DefaultMin)
        {
            changed.Pulse();
        }
    }

    private async Task Run()
    {
        while ((firesAt = linger.NextEnd) is { } due)
        {
            await changed.Next(new Deadline(due));
            linger.SendOldest();
        }
    }
}
