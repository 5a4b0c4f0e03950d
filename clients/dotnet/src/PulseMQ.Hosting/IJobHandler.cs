namespace PulseMQ.Hosting;

/// <summary>Runs the jobs of a hosted worker. Each job gets its own service scope.</summary>
public interface IJobHandler<in T>
{
    /// <summary>
    /// Runs one job. The job is acked when this returns and retried when it throws. The token is
    /// canceled if the lease is lost, or if the job outlasts the host's shutdown.
    /// </summary>
    Task HandleAsync(T value, QueueMessage job, CancellationToken cancel);
}
