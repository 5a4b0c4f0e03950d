using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Hosting;

namespace PulseMQ.Hosting;

/// <summary>Registers typed producers and hosted workers.</summary>
public sealed class MqBuilder
{
    private readonly IServiceCollection services;

    internal MqBuilder(IServiceCollection services) => this.services = services;

    /// <summary>
    /// Registers an <see cref="IProducer{T}"/> as a singleton. Each type can have only one.
    /// </summary>
    public MqBuilder AddProducer<T>(string topic)
    {
        if (services.Any(each => each.ServiceType == typeof(IProducer<T>) && !each.IsKeyedService))
        {
            throw new InvalidOperationException(
                $"A producer of {typeof(T).Name} is already registered. For topic '{topic}', use "
                + "another type or IMqClient.CreateProducer.");
        }

        services.AddSingleton(
            provider => provider.Client().CreateProducer<T>(topic, provider.ProducerOptions()));
        return this;
    }

    /// <summary>
    /// Adds a worker that runs as long as the host. Its group has the topic's name by default. At
    /// shutdown, running jobs get the host's <c>ShutdownTimeout</c> minus 5 seconds, but at least
    /// half of it. Unfinished jobs are then released without counting an attempt.
    /// </summary>
    /// <remarks>
    /// The worker resumes by itself after a temporary error, and after a rejected password once it has
    /// joined its group. If its error stops the host, as a wrong password at startup does, the process
    /// exits with status 1.
    /// </remarks>
    public MqBuilder AddWorker<T, THandler>(string topic, string? group = null)
        where THandler : class, IJobHandler<T>
    {
        services.TryAddScoped<THandler>();

        // AddHostedService would ignore every worker after the first, because they have one type.
        services.AddSingleton<IHostedService>(provider => new HostedWorker(
            provider,
            topic,
            group ?? topic,
            (scope, job, cancel) =>
                scope.GetRequiredService<THandler>().HandleAsync(job.ValueAs<T>(), job, cancel)));
        return this;
    }
}
