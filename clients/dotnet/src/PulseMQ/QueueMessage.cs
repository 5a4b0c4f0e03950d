namespace PulseMQ;

/// <summary>
/// A job leased to this worker. The client extends the lease until you ack, nack, reject or release
/// the job, and only the first of these calls counts.
/// </summary>
/// <remarks>
/// The returned task completes when the outcome is on the broker's disk, and awaiting it is
/// optional. It fails with <c>LeaseLost</c> if the job has gone to another worker.
/// </remarks>
public sealed class QueueMessage
{
    private readonly Inbox inbox;

    internal QueueMessage(Inbox inbox, Settler settler, ConsumerRecord record, LeasedRange range)
    {
        (this.inbox, Settler, Record) = (inbox, settler, record);
        (Attempt, IsLastAttempt) = ((int)range.Attempt, range.Last);
    }

    /// <summary>Gets the underlying message, with its offset, key, value and headers.</summary>
    public ConsumerRecord Record { get; }

    /// <summary>Gets the attempt number, starting at 1. The broker keeps the count.</summary>
    public int Attempt { get; }

    /// <summary>Gets whether the job fails permanently if this attempt fails.</summary>
    public bool IsLastAttempt { get; }

    internal Settler Settler { get; }
    internal TimeSpan Lease { get; set; }
    internal Deadline RenewAt { get; set; }
    internal Deadline HandleBy { get; set; }
    internal Task? Outcome { get; set; }

    /// <summary>Acknowledges the job as done.</summary>
    public Task AckAsync() => inbox.Settle(this, Settlement.Ack);

    /// <summary>
    /// Retries the job after a delay of up to 7 days, or dead-letters it if no attempts are left. A
    /// zero delay selects the topic's backoff.
    /// </summary>
    public Task NackAsync(TimeSpan delay = default, string reason = "")
    {
        Require.Within(delay, TimeSpan.Zero, TimeSpan.FromDays(7), nameof(delay));
        return inbox.Settle(this, Settlement.Nack, delay, reason);
    }

    /// <summary>Dead-letters the job immediately, even if it has attempts left.</summary>
    public Task RejectAsync(string reason) => inbox.Settle(this, Settlement.Reject, reason: reason);

    /// <summary>Returns the job to the queue immediately, without counting this attempt.</summary>
    public Task ReleaseAsync() => inbox.Settle(this, Settlement.Release);

    /// <summary>Restarts the lease with a new duration between 100 ms and 24 hours.</summary>
    public Task ExtendAsync(TimeSpan length) =>
        inbox.Extend(this, Require.Lease(length, nameof(length)));
}
