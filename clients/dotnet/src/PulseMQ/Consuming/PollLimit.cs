namespace PulseMQ.Consuming;

/// <summary>
/// Limits the size of polls once a batch has outlasted the poll interval. Such a batch cannot be
/// committed, so it would repeat forever at the same size.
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
        var intervals = took / interval;
        if (count > 0 && intervals > 1)
        {
            limit = Math.Max(1, (int)(count / intervals / 4));
        }
        else if (intervals < 0.25)
        {
            limit = Math.Max(limit, 2 * count);
        }

        return limit;
    }

    public void Returned(int records) => (returned, returnedAt) = (records, Deadline.Now);
}
