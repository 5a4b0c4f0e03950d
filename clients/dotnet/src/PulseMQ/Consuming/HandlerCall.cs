using System.Diagnostics.CodeAnalysis;

namespace PulseMQ.Consuming;

/// <summary>
/// One call of a group's handler. It keeps its own positions, because the handler may change the list.
/// </summary>
[SuppressMessage("Design", "CA1001", Justification = "The source has no timer or wait handle.")]
internal sealed class HandlerCall(OwnedPartition owned, List<ConsumerRecord> records)
{
    private readonly CancellationTokenSource canceled = new();
    private readonly int moves = owned.Moves;

    public OwnedPartition Owned => owned;

    /// <summary>The records, until the handler has returned.</summary>
    public List<ConsumerRecord>? Records { get; set; } = records;

    /// <summary>The ambient context of the handler's code.</summary>
    public HandlerSends? Sends { get; set; }

    public long FirstOffset { get; } = records[0].Offset;
    public long NextOffset { get; } = records[^1].Offset + 1;
    public int Count { get; } = records.Count;
    public TimeSpan StartedAt { get; } = Deadline.Now;

    /// <summary>Canceled once the call's result no longer counts.</summary>
    public CancellationToken Canceled => canceled.Token;

    public bool IsCanceled => canceled.IsCancellationRequested;

    /// <summary>Whether the call's success would still finish its records.</summary>
    public bool Counts => !IsCanceled && !owned.NeedsRewind && owned.Moves == moves;

    // CancelAsync runs the application's callbacks on another thread.
    public void Cancel() => Loop.Forget(canceled.CancelAsync());
}
