using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;

namespace PulseMQ.Hosting;

/// <summary>Runs a worker, and closes it before the host's shutdown timeout ends.</summary>
internal sealed class HostedWorker(
    IServiceProvider services,
    string topic,
    string group,
    Func<IServiceProvider, QueueMessage, CancellationToken, Task> handler)
    : BackgroundService, IHostedLifecycleService
{
    // The end of the shutdown is reserved for releasing jobs and leaving the group.
    private static readonly TimeSpan Reserve = TimeSpan.FromSeconds(5);

    private readonly TimeSpan closeTimeout =
        CloseTimeout(services.GetRequiredService<IOptions<HostOptions>>().Value.ShutdownTimeout);
    private IQueueConsumer? worker;
    private Task? closing;

    public override Task StartAsync(CancellationToken cancellationToken)
    {
        var options = services.Options().Workers.GetValueOrDefault(group) ?? new();
        worker = services.Client().CreateQueueConsumer(group, [topic], options with { InBackground = true });
        if (worker is QueueConsumer real)
        {
            services.GetRequiredService<MqHealthCheck>().Watch(real);
        }

        return base.StartAsync(cancellationToken);
    }

    /// <summary>The host stops services one at a time, so all workers start closing here.</summary>
    public Task StoppingAsync(CancellationToken cancellationToken)
    {
        _ = Close();
        return Task.CompletedTask;
    }

    public override async Task StopAsync(CancellationToken cancellationToken)
    {
        await Close().WaitAsync(cancellationToken)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await base.StopAsync(cancellationToken).ConfigureAwait(false);
    }

    public Task StartingAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StartedAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StoppedAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        try
        {
            await worker!.HandleAsync(Handle, stoppingToken).ConfigureAwait(false);
        }
        catch (MqException e)
        {
            // The host may keep running, so the jobs must go to other workers.
            services.GetRequiredService<MqHealthCheck>().WorkerFailed(group, e);
            SetExitCode();
            await Close().ConfigureAwait(false);
            throw;
        }
    }

    internal static TimeSpan CloseTimeout(TimeSpan shutdown) => shutdown == Timeout.InfiniteTimeSpan
        ? shutdown
        : shutdown - (shutdown > 2 * Reserve ? Reserve : shutdown / 2);

    /// <summary>A host that stops because a service has failed would exit with status 0.</summary>
    private void SetExitCode()
    {
        var host = services.GetRequiredService<IOptions<HostOptions>>().Value;
        if (host.BackgroundServiceExceptionBehavior == BackgroundServiceExceptionBehavior.StopHost
            && Environment.ExitCode == 0)
        {
            Environment.ExitCode = 1;
        }
    }

    private Task Close() => closing ??= worker?.CloseAsync(closeTimeout) ?? Task.CompletedTask;

    private async Task Handle(QueueMessage job, CancellationToken cancel)
    {
        await using var scope = services.CreateAsyncScope();
        await handler(scope.ServiceProvider, job, cancel).ConfigureAwait(false);
    }
}
