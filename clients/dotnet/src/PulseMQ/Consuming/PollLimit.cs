namespace PulseMQ.Consuming;

/// <summary>
/// Limits polls to the records that the application processes in a quarter of the poll interval. A
/// batch that outlasts the interval cannot be committed, so it would repeat forever at the same size.
/// </summary>
internal sealed class PollLimit(TimeSpan interval)
{
    private int limit = int.MaxValue;
    private int returned;
    private TimeSpan returnedAt;

    public int Current => limit;

    /// <summary>Returns the limit for a poll that starts now.</summary>
    public int Next()
    {
        if (returned > 0)
        {
            After(returned, Deadline.Now - returnedAt);
            returned = 0;
        }

        return limit;
    }

    /// <summary>Adapts the limit to the time that a batch took.</summary>
    public void After(int count, TimeSpan took)
    {
        var fits = count * (interval / 4 / took);
        limit = (int)Math.Clamp(Math.Min(Math.Max(limit, 4.0 * count), fits), 1, int.MaxValue);
    }

    public void Returned(int records) => (returned, returnedAt) = (records, Deadline.Now);
}
