namespace PulseMQ.Network;

/// <summary>
/// Logs why an activity is waiting, once per cause, and logs when it resumes. The subjects are
/// partitions or groups, and each has an entry only while it is failing.
/// </summary>
internal sealed class Outages<T>(Cluster cluster, string activity)
    where T : notnull
{
    private readonly Dictionary<T, Outage> current = [];

    /// <summary>Returns the error that has stopped a subject, if any.</summary>
    public MqException? CauseOf(T subject) => current.GetValueOrDefault(subject)?.Cause;

    /// <summary>Logs an error that is not retriable, and returns whether it is new.</summary>
    public bool Stopped(T subject, MqException failure)
    {
        var outage = Of(subject);
        if (outage.Cause?.Code == failure.Code)
        {
            return false;
        }

        (outage.Cause, outage.Logged) = (failure, true);
        var next = failure.Temporary ? "; will keep trying" : "";
        cluster.Loop.Warn($"stopped {activity} {subject}{next}", failure);
        return true;
    }

    /// <summary>Returns how long a stopped subject waits before its next attempt.</summary>
    public TimeSpan NextPause(T subject, MqException failure) => Of(subject).Backoff.Next(failure);

    /// <summary>Logs an error that the client retries, unless it is likely to be brief.</summary>
    public void Retrying(T subject, MqException failure, Backoff backoff)
    {
        if (!backoff.IsLongest && failure is { Retriable: true, Kind: not ErrorKind.Connection })
        {
            return;
        }

        var outage = Of(subject);
        if (outage.Retried != failure.Code && cluster.MayWarnOf(activity, failure))
        {
            (outage.Retried, outage.Logged) = (failure.Code, true);
            cluster.Loop.Warn($"{activity} {subject} failed; retrying", failure);
        }
    }

    /// <summary>Makes the next error count as new, after the application has asked for a retry.</summary>
    public void ReportAgain(T subject) => current.GetValueOrDefault(subject)?.Cause = null;

    public void Ended(T subject)
    {
        if (current.Count > 0 && current.Remove(subject, out var outage) && outage.Logged)
        {
            cluster.Loop.Warn($"resumed {activity} {subject}");
        }
    }

    private Outage Of(T subject) => current.GetValueOrDefault(subject) ?? (current[subject] = new());

    private sealed class Outage
    {
        public Backoff Backoff { get; } = Backoff.Resume();
        public MqException? Cause { get; set; }
        public Code? Retried { get; set; }
        public bool Logged { get; set; }
    }
}
