namespace PulseMQ;

/// <summary>
/// A record that is leased to this member. The lease is extended until it is settled; the first
/// outcome counts. Tasks end when the outcome is on the broker's disk, and fail with LeaseLost if
/// the message has gone to somebody else. They need not be awaited.
/// </summary>
public sealed class QueueMessage
{
    private readonly Inbox inbox;

    internal QueueMessage(Inbox inbox, Settler settler, ConsumerRecord record, LeasedRange range)
    {
        (this.inbox, Settler, Record) = (inbox, settler, record);
        (Attempt, IsLastAttempt) = ((int)range.Attempt, range.Last);
    }

    /// <summary>Its place, key, value and headers.</summary>
    public ConsumerRecord Record { get; }

    /// <summary>How often it has been delivered, with this time; the broker counts.</summary>
    public int Attempt { get; }

    /// <summary>Whether it is dead if this delivery fails.</summary>
    public bool IsLastAttempt { get; }

    internal Settler Settler { get; }
    internal TimeSpan Lease { get; set; }
    internal Deadline RenewAt { get; set; }
    internal Deadline HandleBy { get; set; }
    internal Task? Outcome { get; set; }

    /// <summary>It is done.</summary>
    public Task AckAsync() => inbox.Settle(this, Settlement.Ack);

    /// <summary>
    /// It comes again after a delay of up to 7 days, by default the topic's back-off; or is dead if
    /// its attempts are used up.
    /// </summary>
    public Task NackAsync(TimeSpan delay = default, string reason = "")
    {
        Require.Within(delay, TimeSpan.Zero, TimeSpan.FromDays(7), nameof(delay));
        return inbox.Settle(this, Settlement.Nack, delay, reason);
    }

    /// <summary>It is dead, whatever attempts are left.</summary>
    public Task RejectAsync(string reason) => inbox.Settle(this, Settlement.Reject, reason: reason);

    /// <summary>It is available at once, and this delivery does not count.</summary>
    public Task ReleaseAsync() => inbox.Settle(this, Settlement.Release);

    /// <summary>Its lease begins anew with this length, of 100 ms to 24 hours.</summary>
    public Task ExtendAsync(TimeSpan length) =>
        inbox.Extend(this, Require.Lease(length, nameof(length)));
}
