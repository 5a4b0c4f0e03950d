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
    public int Next() => After(returned, Deadline.Now - returnedAt);

    /// <summary>Adapts the limit to the time that a batch took, and returns it.</summary>
    public int After(int count, TimeSpan took)
    {
        if (count > 0)
        {
            var fits = count * (interval / 4 / took);
            limit = (int)Math.Clamp(Math.Min(Math.Max(limit, 4.0 * count), fits), 1, int.MaxValue);
        }

        return limit;
    }

    public void Returned(int records) => (returned, returnedAt) = (records, Deadline.Now);
}
