using System.Diagnostics;

namespace PulseMQ.Network;

/// <summary>A moment on the monotonic clock. The default one has passed.</summary>
internal readonly record struct Deadline(TimeSpan At)
{
    public static readonly TimeSpan CloseTimeout = TimeSpan.FromSeconds(30);

    /// <summary>For committing, settling or leaving when the time of a close has run out.</summary>
    public static readonly TimeSpan Grace = TimeSpan.FromSeconds(1);

    public static readonly Deadline Never = new(TimeSpan.MaxValue);

    /// <summary>How long a hook may delay the exit of the process. Only tests set it.</summary>
    public static TimeSpan ExitTimeout { get; set; } = TimeSpan.FromSeconds(5);

    public static TimeSpan Now => Stopwatch.GetElapsedTime(0);

    public bool Passed => At <= Now;

    /// <summary>What is left, rounded up, in the range that timers take.</summary>
    public TimeSpan Timeout => TimeSpan.FromMilliseconds(Milliseconds);

    public uint Milliseconds =>
        (uint)Math.Clamp(Math.Ceiling((At - Now).TotalMilliseconds), 1, int.MaxValue);

    public static Deadline After(TimeSpan time) =>
        time == System.Threading.Timeout.InfiniteTimeSpan || time.Days > 36_500
            ? Never
            : new(Now + time);

    public Deadline AtLeast(TimeSpan time) => At < Now + time ? After(time) : this;

    public Deadline AtMost(TimeSpan time) => At > Now + time ? After(time) : this;

    public Deadline NoLaterThan(Deadline other) => other.At < At ? other : this;

    /// <summary>Waits until a pause ends or this deadline passes.</summary>
    public async Task Sleep(Task pause, CancellationToken cancel = default)
    {
        await pause.WaitAsync(Timeout, cancel)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        cancel.ThrowIfCancellationRequested();
    }

    public async Task<T> Wait<T>(Task<T> task)
    {
        try
        {
            return await task.WaitAsync(Timeout);
        }
        catch (TimeoutException)
        {
            Loop.Forget(task);
            throw new MqException(ErrorKind.Timeout, "the request timed out");
        }
    }
}
