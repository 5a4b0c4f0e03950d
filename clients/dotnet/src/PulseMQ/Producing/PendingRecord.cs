using System.Diagnostics;

namespace PulseMQ.Producing;

/// <summary>
/// A record from its send until its result. Encode copies its bytes.
/// The records of a backlog survive garbage collections, so every field slows a busy producer down.
/// That is why the destination is kept separately, and the activity is the task's state.
/// </summary>
internal class PendingRecord(ProducerRecord record, int bodySize, Activity? activity)
    : TaskCompletionSource<SendResult>(activity, TaskCreationOptions.RunContinuationsAsynchronously)
{
    // A block of the pool, or an array that contains only this body. After a failure, the error.
    private object? storage;
    private int offset;

    /// <summary>Creates a record that is already encoded, in an array of its own.</summary>
    public PendingRecord(ProducerRecord record, Activity? activity = null)
        : this(record, new RecordBody(record), activity)
    {
    }

    private PendingRecord(ProducerRecord record, RecordBody body, Activity? activity)
        : this(record, body.Size, activity) => Encode(body, null);

    public bool HasKeyOrId { get; } = record.Key is not null || record.Id?.Length > 0;
    public bool HasAttributes { get; } = record.HasAttributes;
    public TimeSpan SentAt { get; } = Deadline.Now;
    public long Timestamp { get; } = TimeOf(record);
    public int BodySize => bodySize;

    /// <summary>The encoded body. Reading it before Encode or after Release throws.</summary>
    public ReadOnlySpan<byte> Body =>
        new(storage is BlockPool.Block block ? block.Array : (byte[]?)storage, offset, bodySize);

    public Activity? Activity => (Activity?)Task.AsyncState;
    public int Size => bodySize + RecordBatch.RecordOverheadMax;

    /// <summary>The task that the application gets.</summary>
    public virtual Task<SendResult> Returned => Task;

    /// <summary>Why the send failed. Reading it from the task would count as receiving it.</summary>
    public SendException Error => (SendException)storage!;

    /// <summary>Whether the application has received the error of this send.</summary>
    public virtual bool ErrorReceived => ObservedTasks.Contains(Task);

    /// <summary>Whether the error was thrown, which shows that the application has awaited it.</summary>
    public bool ErrorThrown => storage is SendException { StackTrace: not null };

    /// <summary>The handler call that waits for this send, if there is one.</summary>
    public HandlerSends? Call { get; set; }

    public virtual void MarkErrorReceived() => _ = Task.Exception;

    public Deadline After(TimeSpan time) => new(SentAt + time);

    /// <summary>Copies the body, into the pool if possible. Later calls do nothing.</summary>
    public void Encode(in RecordBody body, BlockPool? pool)
    {
        if (storage is not null)
        {
            return;
        }

        if (pool?.Retain(bodySize) is { } block)
        {
            (storage, offset) = (block, block.Output.Length);
            body.WriteTo(block.Output);
        }
        else
        {
            var array = GC.AllocateUninitializedArray<byte>(bodySize);
            storage = array;
            body.WriteTo(new(array));
        }
    }

    /// <summary>Moves a pooled body to an array of its own.</summary>
    public void LeavePool(BlockPool pool)
    {
        if (storage is BlockPool.Block block)
        {
            (storage, offset) = (Body.ToArray(), 0);
            pool.Release(block, bodySize);
        }
    }

    /// <summary>Frees the body.</summary>
    public void Release(BlockPool pool)
    {
        if (storage is BlockPool.Block block)
        {
            pool.Release(block, bodySize);
        }

        storage = null;
    }

    public void Succeed(SendResult result)
    {
        Activity?.Stop();
        SetResult(result);
        Ended();
    }

    public void Fail(SendException failure)
    {
        Telemetry.Fail(Activity, failure);
        Activity?.Stop();

        // Records that fail together must not share an exception, because ErrorThrown is per record.
        storage = failure.Copy();
        Call?.AddFailure(this);
        SetException(Error);
        Ended();
    }

    /// <summary>Ends a send that was canceled before the buffer took it.</summary>
    public void Cancel(CancellationToken cancel)
    {
        Activity?.Stop();
        Call?.AddFailure(this);
        SetCanceled(cancel);
        Ended();
    }

    /// <summary>Runs once the task has completed.</summary>
    protected virtual void Ended()
    {
        Call?.SendEnded();
        Call = null;
    }

    private static long TimeOf(ProducerRecord record) =>
        record.Timestamp is { } given
            ? Require.Within(given, 0, long.MaxValue, nameof(Timestamp))
            : DateTimeOffset.UtcNow.ToUnixTimeMilliseconds();
}

/// <summary>A record whose sender can stop waiting, and so has a task of its own.</summary>
internal sealed class CancelableRecord : PendingRecord
{
    private readonly TaskCompletionSource<SendResult> returned = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly CancellationTokenRegistration registration;
    private volatile bool reported;

    public CancelableRecord(ProducerRecord record, int bodySize, Activity? activity, CancellationToken cancel)
        : base(record, bodySize, activity) =>
        registration = cancel.UnsafeRegister(
            (source, token) => ((TaskCompletionSource<SendResult>)source!).TrySetCanceled(token), returned);

    public override Task<SendResult> Returned => returned.Task;

    public override bool ErrorReceived => reported || ObservedTasks.Contains(Returned);

    public override void MarkErrorReceived() => reported = true;

    protected override void Ended()
    {
        registration.Unregister();
        returned.TrySetFromTask(Task);
        base.Ended();
    }
}

/// <summary>Records that are sent together, and what has become of the attempts.</summary>
internal sealed class PendingBatch(List<PendingRecord> records)
{
    public List<PendingRecord> Records => records;

    public bool HasAttributes => records.Exists(record => record.HasAttributes);

    /// <summary>It never changes while the batch may be stored.</summary>
    public Sequence? Sequence { get; set; }

    public ProduceResponse? Answer { get; set; }
    public MqException? Failure { get; set; }
    public bool InFlight { get; set; }
    public bool MaybeStored { get; set; }
    public int Attempts { get; set; }
    public int Corruptions { get; set; }

    /// <summary>An expired batch is reported, but stays in line until its attempt ends.</summary>
    public bool Reported => records[0].Task.IsCompleted;
}
