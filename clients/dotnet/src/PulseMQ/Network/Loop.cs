using System.Threading.Channels;

namespace PulseMQ.Network;

/// <summary>
/// Runs the client's tasks one at a time, each under the gate, which guards all of the client's
/// state. Internal async methods start here and come back here after each await, so they need no
/// locks and must not use ConfigureAwait(false). Public methods either take the gate or go through
/// Run.
/// </summary>
internal sealed class Loop : TaskScheduler
{
    private readonly Channel<Task> tasks = Channel.CreateUnbounded<Task>();
    private readonly Action<string, Exception?> warn;

    public Loop(Action<string, Exception?> warn)
    {
        this.warn = warn;
        _ = Task.Run(async () =>
        {
            await foreach (var task in tasks.Reader.ReadAllAsync())
            {
                lock (Gate)
                {
                    TryExecuteTask(task);
                }
            }
        });
    }

    public Lock Gate { get; } = new();

    public Task<T> Run<T>(Func<Task<T>> work, CancellationToken cancel = default) =>
        Task.Factory.StartNew(work, cancel, default, this).Unwrap().WaitAsync(cancel);

    public Task Run(Func<Task> work, CancellationToken cancel = default) =>
        Task.Factory.StartNew(work, cancel, default, this).Unwrap().WaitAsync(cancel);

    /// <summary>Starts work that nobody waits for.</summary>
    public void Start(Func<Task> work) => _ = Run(async () =>
    {
        try
        {
            await work();
        }
        catch (Exception e)
        {
            Warn("a background task failed", e);
        }
    });

    /// <summary>
    /// Lets a task of the loop do long work without the gate, so that the application's threads can
    /// continue. No other task of the loop runs meanwhile. The work must only use state that is
    /// never changed outside the loop, and the caller must expect all other state to change.
    /// </summary>
    public void WithoutGate(Action work)
    {
        Gate.Exit();
        try
        {
            work();
        }
        finally
        {
            Gate.Enter();
        }
    }

    /// <summary>Sends a request whose answer does not matter.</summary>
    public static void Forget(Task task) => task.ContinueWith(done => done.Exception, Default);

    /// <summary>Returns a failed task that the application doesn't have to await.</summary>
    public static Task Failed(Exception failure)
    {
        var task = Task.FromException(failure);
        Forget(task);
        return task;
    }

    public void Warn(string text, Exception? cause = null) => Task.Run(() => warn(text, cause));

    protected override void QueueTask(Task task) => tasks.Writer.TryWrite(task);

    // Never: completing a task must not run other code amid a change of state.
    protected override bool TryExecuteTaskInline(Task task, bool taskWasPreviouslyQueued) => false;

    protected override IEnumerable<Task> GetScheduledTasks() => [];
}
