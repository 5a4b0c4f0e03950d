namespace PulseMQ.Leasing;

/// <summary>How many jobs a worker prefetches: "Prefetch" in docs/protocol/behaviour.md.</summary>
internal sealed class Pace(int concurrency)
{
    // A worker near its broker finishes this many jobs first, so that a crash affects few others.
    private const int WarmUpJobs = 32;

    // The prefetch is at most this multiple of the recent jobs before the latest one.
    private const double Growth = 8;

    private const int JobsMax = 8192;
    private const int BytesMax = 32 << 20;

    // How long a prefetched job may wait here while another worker may be idle.
    private static readonly TimeSpan Wait = TimeSpan.FromMilliseconds(100);

    // The longest that a turn waits for a broker that delivers slowly.
    private static readonly TimeSpan TurnDelayMax = TimeSpan.FromSeconds(1);

    private readonly Dictionary<uint, TimeSpan> fastest = []; // each broker's shortest round trip
    private readonly Queue<uint> turns = []; // the brokers whose jobs were declined
    private readonly Dictionary<uint, TimeSpan> delays = []; // how long their last declines took
    private TimeSpan roundTrip; // the longest of the shortest round trips
    private long total;
    private TimeSpan finishedAt;
    private double recent; // the jobs that were finished in the busy time
    private TimeSpan busy;
    private TimeSpan busyUntil; // earlier time has already been counted
    private double jobBytes = 1; // a moving average
    private uint turn;
    private TimeSpan turnEnds;

    /// <summary>When a job was last started or declined.</summary>
    public TimeSpan ProgressAt { get; set; } = TimeSpan.MaxValue;

    public bool IsWarm => total > WarmUpJobs || (total - 1) * roundTrip >= Wait;

    public int Prefetch
    {
        get
        {
            var jobs = Math.Min(
                recent * Horizon.Ticks / Math.Max(busy.Ticks, 1), Growth * (recent - 1));
            return !IsWarm || jobs < Math.Min(concurrency, JobsMax)
                ? 0
                : (int)Math.Min(Math.Min(jobs, JobsMax), BytesMax / jobBytes);
        }
    }

    private TimeSpan Horizon => roundTrip + Wait;

    /// <summary>
    /// Records a LEASE request. A late response shows that jobs are queuing for the link.
    /// </summary>
    public void Responded(uint node, TimeSpan sent, TimeSpan now)
    {
        var known = fastest.GetValueOrDefault(node, TimeSpan.MaxValue);
        if (now - sent < known)
        {
            fastest[node] = now - sent;
            roundTrip = fastest.Values.Max();
        }
        else if (total > 0 && now - sent > known + Wait)
        {
            AddBusy(sent + known, now, 1);
        }
    }

    public void Finished(int bytes, TimeSpan arrived, TimeSpan now)
    {
        // Both counts fade with time, and are gone after two horizons without a job.
        var keep = Math.Max(0, 1 - ((now - finishedAt) / (2 * Horizon)));
        recent = (recent * keep) + 1;
        busy *= keep;
        total++;
        finishedAt = now;
        jobBytes += (bytes + 1 - jobBytes) / 8;
        AddBusy(arrived, now, concurrency);
    }

    /// <summary>Records the oldest job that has not started. A stall ends the prefetch.</summary>
    public void Waiting(TimeSpan arrived, TimeSpan now)
    {
        if (now - arrived >= Horizon && now - finishedAt >= Horizon)
        {
            recent = 0;
        }
    }

    /// <summary>
    /// Returns whether to release the excess jobs, given when the oldest waiting job arrived.
    /// </summary>
    public bool IsHoarding(long excess, TimeSpan arrived, TimeSpan now) =>
        excess > Prefetch && now - arrived >= Horizon;

    /// <summary>
    /// Returns whether to decline the surplus, given when the oldest waiting job arrived.
    /// </summary>
    public bool ShouldDecline(TimeSpan arrived, TimeSpan now) =>
        now - (arrived < ProgressAt ? arrived : ProgressAt) >= Horizon;

    public void Declined(uint node, TimeSpan now)
    {
        ProgressAt = now;
        if (!turns.Contains(node))
        {
            turns.Enqueue(node);
        }
    }

    /// <summary>
    /// Returns how long a broker must wait for the free room. Those with declined jobs go first.
    /// </summary>
    public TimeSpan GrantDelay(uint node, TimeSpan now)
    {
        if (turns.Count > 0 && now >= turnEnds)
        {
            turn = turns.Dequeue();
            var delay = delays.GetValueOrDefault(turn);
            turnEnds = now + (delay > roundTrip ? delay : roundTrip) + (Wait / 4);
        }

        return now >= turnEnds || node == turn ? TimeSpan.Zero : turnEnds - now;
    }

    /// <summary>
    /// Records how long a broker took to confirm a decline. A delivery takes about as long.
    /// </summary>
    public void Confirmed(uint node, TimeSpan took) => delays[node] = took < TurnDelayMax ? took : TurnDelayMax;

    /// <summary>Counts one share of the time since a moment, but no moment twice.</summary>
    private void AddBusy(TimeSpan since, TimeSpan now, int shares)
    {
        var start = since > busyUntil ? since : busyUntil;
        var end = start + ((now - since) / shares);
        busyUntil = end < now ? end : now;
        busy += busyUntil - start;
        if (busy > Horizon)
        {
            recent *= Horizon / busy;
            busy = Horizon;
        }
    }
}
