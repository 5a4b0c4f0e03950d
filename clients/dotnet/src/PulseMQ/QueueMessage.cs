namespace PulseMQ;

/// <summary>
/// A job leased to this worker. The client extends the lease until you ack, nack, reject, snooze or
/// release the job. The first outcome counts, and later calls return its task. Once the SDK has
/// settled a job for its handler or loop, a different outcome fails with <see cref="InvalidOperationException"/>.
/// </summary>
/// <remarks>
/// The returned task completes when the outcome is on the broker's disk, and awaiting it is
/// optional. It fails with <c>LeaseLost</c> if the job has gone to another worker. If that error is
/// a <see cref="MaybeSettledException"/>, the outcome may have been stored instead.
/// </remarks>
public sealed class QueueMessage
{
    private readonly Inbox? inbox;
    private readonly ISerializer serializer;
    private CancellationTokenSource? leaseLost;

    /// <summary>
    /// Creates a job for testing a handler. It has no broker, and only records its
    /// <see cref="Outcome"/>.
    /// </summary>
    public QueueMessage(
        ConsumerRecord record,
        int attempt = 1,
        bool isLastAttempt = false,
        ISerializer? serializer = null)
    {
        (Record, Attempt, IsLastAttempt) = (record, attempt, isLastAttempt);
        this.serializer = serializer ?? new JsonMessageSerializer();
    }

    internal QueueMessage(
        Inbox inbox,
        Settler settler,
        ConsumerRecord record,
        LeasedRange range,
        ISerializer serializer)
        : this(record, (int)range.Attempt, range.Last, serializer) =>
        (this.inbox, Settler) = (inbox, settler);

    /// <summary>Gets the underlying message, with its offset, key, value and headers.</summary>
    public ConsumerRecord Record { get; }

    /// <summary>Gets the attempt number, starting at 1. The broker keeps the count.</summary>
    public int Attempt { get; }

    /// <summary>Gets whether the job fails permanently if this attempt fails.</summary>
    public bool IsLastAttempt { get; }

    /// <summary>
    /// Gets how the job was settled, or null if it is still open. A snooze is a <c>Release</c>.
    /// </summary>
    public Settlement? Outcome { get; internal set; }

    /// <summary>
    /// Gets a token that is canceled when this worker learns that it has lost the lease, so that
    /// another worker may run the job. It also cancels the token that a handler receives.
    /// </summary>
    public CancellationToken LeaseLost => LeaseLostSource.Token;

    internal bool IsLost => leaseLost is { IsCancellationRequested: true };

    internal CancellationTokenSource LeaseLostSource =>
        LazyInitializer.EnsureInitialized(ref leaseLost, () => new());

    /// <summary>Gets or sets a value indicating whether the broker may hold the job for its transaction.</summary>
    internal bool Held { get; set; }

    internal Settler Settler { get; } = null!;
    internal TimeSpan ArrivedAt { get; set; }
    internal TimeSpan Lease { get; set; }
    internal Deadline RenewAt { get; set; }
    internal Deadline HandleBy { get; set; }
    internal Task? Settled { get; set; }
    internal Task? Renewal { get; set; }
    internal Inbox? Inbox => inbox;

    /// <summary>The open transaction that has acknowledged the job.</summary>
    internal Transaction? Transaction { get; set; }

    /// <summary>Why the job's last transaction did not commit.</summary>
    internal string? AbortReason { get; set; }

    /// <summary>Whether the worker's loop moved on before the job had an outcome.</summary>
    internal bool Passed { get; set; }

    /// <summary>Whether a loop or handler has the job, so it is known to be running.</summary>
    internal bool InLoop { get; set; }

    /// <summary>
    /// Reads the value, using the client's serializer. It throws a
    /// <see cref="DeserializationException"/> if the value is null or does not match the type.
    /// </summary>
    public T ValueAs<T>() => serializer.Decode<T>(Record);

    /// <summary>
    /// Acknowledges the job as done, without waiting for the broker. A failure goes to
    /// <see cref="ClientOptions.OnWarning"/>. It does nothing if the job is already settled.
    /// </summary>
    public void Ack()
    {
        if (inbox is null)
        {
            Outcome ??= Settlement.Ack;
        }
        else
        {
            inbox.AckLocally(this);
        }
    }

    /// <summary>Acknowledges the job as done. The task completes when the broker has stored the ack.</summary>
    public Task AckAsync() => Settle(Settlement.Ack);

    /// <summary>
    /// Retries the job after a delay of up to 7 days, or dead-letters it if no attempts are left. A
    /// zero delay selects the queue's backoff.
    /// </summary>
    public Task NackAsync(TimeSpan delay = default, string reason = "")
    {
        Require.Within(delay, TimeSpan.Zero, TimeSpan.FromDays(7), nameof(delay));
        return Settle(Settlement.Nack, delay, reason);
    }

    /// <summary>Dead-letters the job immediately, even if it has attempts left.</summary>
    public Task RejectAsync(string reason) => Settle(Settlement.Reject, reason: reason);

    /// <summary>Returns the job to the queue immediately, without counting this attempt.</summary>
    public Task ReleaseAsync() => Settle(Settlement.Release);

    /// <summary>
    /// Returns the job to the queue after a delay of up to 7 days, without counting this attempt.
    /// </summary>
    public Task SnoozeAsync(TimeSpan delay)
    {
        Require.Within(delay, TimeSpan.FromTicks(1), TimeSpan.FromDays(7), nameof(delay));
        return Settle(
            Settlement.Release, TimeSpan.FromMilliseconds(Math.Ceiling(delay.TotalMilliseconds)));
    }

    /// <summary>Restarts the lease with a new duration between 100 ms and 24 hours.</summary>
    public Task ExtendAsync(TimeSpan length)
    {
        Require.Lease(length, nameof(length));
        return inbox?.Extend(this, length) ?? Task.CompletedTask;
    }

    /// <summary>
    /// Returns a failed task if a call would extend a settled job, or contradict an automatic outcome.
    /// </summary>
    internal Task? Conflict(Settlement outcome)
    {
        if (Outcome is null || Outcome == outcome || !(outcome == Settlement.Extend || Passed))
        {
            return null;
        }

        return Loop.Failed(new InvalidOperationException(
            $"{outcome} has no effect on {Record}, which was already settled with {Outcome}"
            + (Passed ? " when its handler or loop moved on" : "")));
    }

    private Task Settle(Settlement outcome, TimeSpan delay = default, string reason = "")
    {
        if (inbox is not null)
        {
            return inbox.Settle(this, outcome, delay, reason);
        }

        Outcome ??= outcome;
        return Task.CompletedTask;
    }
}
