using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;

namespace PulseMQ.Hosting;

/// <summary>Adds PulseMQ to an application's services.</summary>
public static partial class MqRegistration
{
    private const string Section = "PulseMQ";

    /// <summary>
    /// Registers <see cref="IMqClient"/> and <see cref="IProducer"/> as singletons. Their settings
    /// come from the configuration section <c>PulseMQ</c>, and then from <c>configure</c>. An
    /// unknown setting stops the host from starting.
    /// </summary>
    public static MqBuilder AddPulseMQ(
        this IServiceCollection services, Action<MqOptions>? configure = null)
    {
        // Binding again would undo the changes of an earlier call.
        if (!services.Any(each => each.ServiceType == typeof(MqHealthCheck)))
        {
            AddOptions(services);
            services.AddSingleton<MqHealthCheck>();
        }

        services.Configure(configure ?? (_ => { }));
        services.TryAddSingleton<IMqClient>(provider => provider.Options().CreateClient());
        services.TryAddSingleton(
            provider => provider.Client().CreateProducer(provider.ProducerOptions()));
        return new(services);
    }

    /// <summary>
    /// Adds a health check that fails if a hosted worker has failed, or if no broker responds
    /// within the timeout. The default timeout is 5 seconds.
    /// </summary>
    public static IHealthChecksBuilder AddPulseMQ(
        this IHealthChecksBuilder checks,
        string name = "pulsemq",
        IEnumerable<string>? tags = null,
        TimeSpan? timeout = null) =>
        checks.AddCheck<MqHealthCheck>(name, null, tags, timeout ?? TimeSpan.FromSeconds(5));

    internal static IMqClient Client(this IServiceProvider provider) =>
        provider.GetRequiredService<IMqClient>();

    internal static MqOptions Options(this IServiceProvider provider) =>
        provider.GetRequiredService<IOptions<MqOptions>>().Value;

    internal static ProducerOptions ProducerOptions(this IServiceProvider provider) =>
        provider.Options().Producer with { Hosted = true };

    private static void AddOptions(IServiceCollection services) =>
        services.AddLogging()
            .AddOptions<MqOptions>()
            .Configure<IConfiguration>((options, all) => Bind(options, all.GetSection(Section)))
            .Configure<ILogger<MqClient>>((options, log) => options.Client =
                options.Client with { OnWarning = (text, cause) => Warn(log, text, cause) })
            .Validate(
                options => !string.IsNullOrEmpty(options.Brokers),
                $"Set {Section}:Brokers to an address such as mq://localhost:9090.")
            .Validate(
                each => string.IsNullOrEmpty(each.User) == string.IsNullOrEmpty(each.Password),
                $"Set both {Section}:User and {Section}:Password, or neither.")
            .ValidateOnStart();

    private static void Bind(MqOptions options, IConfigurationSection section)
    {
        var (linger, keepalive) = (options.Producer.FixedLinger, options.Client.FixedKeepalive);
        section.Bind(options, binder => binder.ErrorOnUnknownConfiguration = true);

        // The binder also writes back default values, which would make the adaptive settings fixed.
        if (section["Producer:Linger"] is null)
        {
            options.Producer = options.Producer with { FixedLinger = linger };
        }

        if (section["Client:Keepalive"] is null)
        {
            options.Client = options.Client with { FixedKeepalive = keepalive };
        }
    }

    [LoggerMessage(LogLevel.Warning, "{Warning}")]
    private static partial void Warn(ILogger log, string warning, Exception? cause);
}
