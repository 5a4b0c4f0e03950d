using System.Diagnostics.CodeAnalysis;

namespace PulseMQ.Consuming;

/// <summary>
/// One call of a group's handler. It keeps its own positions, because the handler may change the
/// list. "before" is where the partition's previous call ended.
/// </summary>
[SuppressMessage("Design", "CA1001", Justification = "The source has no timer or wait handle.")]
internal sealed class HandlerCall(OwnedPartition owned, List<ConsumerRecord> records, Place before)
{
    private readonly CancellationTokenSource canceled = new();

    public OwnedPartition Owned => owned;
    public List<ConsumerRecord> Records => records;
    public Place Before => before;
    public long FirstOffset { get; } = records[0].Offset;
    public int Count { get; } = records.Count;
    public TimeSpan StartedAt { get; } = Deadline.Now;

    /// <summary>Canceled once the call's result no longer counts.</summary>
    public CancellationToken Canceled => canceled.Token;

    public bool IsCanceled => canceled.IsCancellationRequested;

    // CancelAsync runs the application's callbacks on another thread.
    public void Cancel() => Loop.Forget(canceled.CancelAsync());
}
