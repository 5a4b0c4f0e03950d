using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace PulseMQ.Hosting;

/// <summary>Checks that a broker responds and that no hosted worker has failed.</summary>
internal sealed class MqHealthCheck(IMqClient client) : IHealthCheck
{
    private volatile string? workerFailure;

    public void WorkerFailed(string group, Exception cause) =>
        workerFailure = $"the worker of group '{group}' has stopped: {cause.Message}";

    public async Task<HealthCheckResult> CheckHealthAsync(
        HealthCheckContext context, CancellationToken cancellationToken = default)
    {
        if (workerFailure is { } failure)
        {
            return new(context.Registration.FailureStatus, failure);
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
