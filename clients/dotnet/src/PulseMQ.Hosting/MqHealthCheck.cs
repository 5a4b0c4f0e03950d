using System.Collections.Concurrent;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace PulseMQ.Hosting;

/// <summary>Checks that a broker responds and that no hosted worker has failed or is stopped.</summary>
internal sealed class MqHealthCheck(IMqClient client) : IHealthCheck
{
    private readonly ConcurrentQueue<QueueConsumer> workers = new();
    private volatile string? workerFailure;

    public void Watch(QueueConsumer worker) => workers.Enqueue(worker);

    public void WorkerFailed(string group, Exception cause) =>
        workerFailure = $"the worker of group '{group}' has stopped: {cause.Message}";

    public async Task<HealthCheckResult> CheckHealthAsync(
        HealthCheckContext context, CancellationToken cancellationToken = default)
    {
        if (workerFailure is { } failure)
        {
            return new(context.Registration.FailureStatus, failure);
        }

        foreach (var worker in workers)
        {
            if (worker.CurrentFault() is { } fault)
            {
                var text = $"the worker of group '{worker.Group}' is retrying: {fault.Message}";
                return new(context.Registration.FailureStatus, text, fault);
            }
        }

        try
        {
            await client.Admin.DescribeClusterAsync(cancellationToken).ConfigureAwait(false);
            return HealthCheckResult.Healthy();
        }
        catch (MqException e)
        {
            return new(context.Registration.FailureStatus, e.Message, e);
        }
    }
}
