using System.Threading.Channels;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using PulseMQ.Hosting;

namespace PulseMQ.Tests;

/// <summary>The hosting package, in a real host.</summary>
internal static class HostingTests
{
    public static async Task TheReadmeServiceRuns()
    {
        using var broker = await TestBroker.StartAsync();
        string[] args =
        [
            $"PulseMQ:Brokers={broker.Address}",
            "urls=http://127.0.0.1:0",
            "Logging:LogLevel:Default=None",
        ];
        var builder = WebApplication.CreateBuilder(args);
        builder.Services.AddPulseMQ()
            .AddProducer<Email>("emails")
            .AddWorker<Email, EmailHandler>("emails");
        builder.Services.AddHealthChecks().AddPulseMQ();

        var app = builder.Build();
        await app.Services.GetRequiredService<IMqClient>().Admin.CreateQueueAsync(new("emails"));
        app.MapHealthChecks("/health");
        app.MapPost("/welcome/{to}", (string to, IProducer<Email> emails) => emails.SendAsync(new(to)));

        var running = Task.Run(async () => { await app.RunAsync(); });
        await Task.WhenAny(running, Task.Delay(Timeout.Infinite, app.Lifetime.ApplicationStarted));
        using var http = new HttpClient(new SocketsHttpHandler { UseProxy = false });
        (await http.PostAsync($"{app.Urls.Single()}/welcome/anna", null)).EnsureSuccessStatusCode();
        await broker.WaitUntilIdleAsync("emails", Assert.Patience);
        Assert.Equal(0, await broker.RetryNowAsync("emails"));
        Assert.Equal("""{"to":"anna"}""", (await broker.GetMessagesAsync("emails")).Single().Text);
        app.Lifetime.StopApplication();
        await running;
    }

    public static void SettingsComeFromConfigurationAndThenFromCode()
    {
        var builder = Builder(
            "Brokers=a", "Client:Tls:CaFile=ca", "Producer:Compression=Lz4", "Workers:Q:Prefetch=3");
        builder.Services.AddPulseMQ(mq => mq.Brokers += ",b");
        builder.Services.AddPulseMQ();
        using var host = builder.Build();
        var options = host.Services.GetRequiredService<IOptions<MqOptions>>().Value;
        Assert.Equal(["a,b", "ca"], new[] { options.Brokers, options.Client.Tls?.CaFile });
        Assert.Equal(Compression.Lz4, options.Producer.Compression);
        Assert.Equal(null, options.Producer.FixedLinger);
        Assert.Equal(null, options.Client.FixedKeepalive);
        Assert.Equal(3, options.Workers["q"].Prefetch);
    }

    public static async Task InvalidSettingsStopTheHost()
    {
        string[] mistakes =
            ["Brokers=", "User=ann", "Client:Nmae=a", "Workers:q:Treads=2", "Workers:q:Start=Latest"];
        foreach (var mistake in mistakes)
        {
            using var host = Builder("Brokers=unused", mistake).Build();
            var error = await Assert.Fails<Exception>(host.StartAsync());
            var key = mistake.Split('=')[0].Split(':')[^1];
            Assert.True($"{error}".Contains(key), $"expected an error about {key}, got {error}");
        }
    }

    public static void WorkersCloseBeforeTheHostsTimeout()
    {
        Assert.Equal(25, HostedWorker.CloseTimeout(new HostOptions().ShutdownTimeout).TotalSeconds);
        Assert.Equal(2, HostedWorker.CloseTimeout(TimeSpan.FromSeconds(4)).TotalSeconds);
    }

    public static async Task ShutdownReleasesTheJobsOfAllWorkers()
    {
        using var broker = await TestBroker.StartAsync();
        await using var client = new MqClient(broker.Address);
        await client.Admin.CreateTopicAsync(new("t", 1));
        await client.CreateProducer().SendAsync("t", "endless");
        var (builder, begun) =
            (Builder($"Brokers={broker.Address}"), Channel.CreateUnbounded<Endless>());
        builder.Services.AddSingleton(begun)
            .Configure<HostOptions>(host => host.ShutdownTimeout = TimeSpan.FromSeconds(4))
            .AddPulseMQ()
            .AddWorker<string, Endless>("t", "a")
            .AddWorker<string, Endless>("t", "b");
        using var host = builder.Build();
        await host.StartAsync();
        var handlers = await begun.Reader.ReadAllAsync().Take(2).ToListAsync();
        Assert.True(handlers[0] != handlers[1], "expected a handler for each job");

        // The close continues even if the host times out, because the client is still open.
        await host.StopAsync();
        foreach (var group in (string[])["a", "b"])
        {
            Assert.Equal(1, (await client.CreateQueueConsumer(group, ["t"]).FirstAsync()).Attempt);
        }

        await Assert.Eventually(() => handlers.All(h => h.Disposed), "expected the scopes to end");
    }

    public static async Task FailuresReachTheLogAndTheHealthCheck()
    {
        using var broker = await TestBroker.StartAsync();
        using var log = new Log();
        var builder = Builder($"Brokers={broker.Address}");
        builder.Logging.AddProvider(log);
        builder.Services.AddHealthChecks().AddPulseMQ(timeout: Assert.Patience);
        builder.Services.AddPulseMQ().AddWorker<Email, EmailHandler>("t", new string('g', 300));
        using var host = builder.Build();
        var health = host.Services.GetRequiredService<HealthCheckService>();
        Assert.Equal(HealthStatus.Healthy, (await health.CheckHealthAsync()).Status);

        _ = host.Services.GetRequiredService<IProducer>().SendAsync("missing", "");
        Assert.Equal(Code.UnknownTopic, (await log.Errors.Reader.ReadAsync()).Code);

        broker.Kill();
        Assert.Equal(HealthStatus.Unhealthy, (await health.CheckHealthAsync()).Status);
        await broker.RestartAsync();

        // The worker's group name is invalid.
        var worker = host.Services.GetServices<IHostedService>().OfType<BackgroundService>().Single();
        await worker.StartAsync(default);
        await Assert.Fails<MqException>(worker.ExecuteTask!);
        var entry = (await health.CheckHealthAsync()).Entries["pulsemq"];
        Assert.True($"{entry.Description}".Contains("has stopped"), "expected a failed worker");
        Assert.Throws<SendsFailedException>(host.Dispose);
    }

    public static async Task DisposingTheHostReportsTheFailuresOfAllProducers()
    {
        using var broker = await TestBroker.StartAsync();
        var builder = Builder($"Brokers={broker.Address}");
        builder.Services.AddPulseMQ().AddProducer<Email>("missing");
        var host = builder.Build();
        _ = host.Services.GetRequiredService<IProducer>().SendAsync("missing", "");
        _ = host.Services.GetRequiredService<IProducer<Email>>().SendAsync(new("anna"));
        Assert.Equal(2, Assert.Throws<SendsFailedException>(host.Dispose).Count);
    }

    private static HostApplicationBuilder Builder(params string[] settings)
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Configuration.AddCommandLine([.. settings.Select(each => $"PulseMQ:{each}")]);
        builder.Services.AddPulseMQ();
        return builder;
    }

    private sealed record Email(string To);

    private sealed class EmailHandler : IJobHandler<Email>
    {
        public Task HandleAsync(Email value, QueueMessage job, CancellationToken cancel) =>
            Console.Out.WriteLineAsync($"Sending an email to {value.To}");
    }

    private sealed class Endless(Channel<Endless> begun) : IJobHandler<string>, IDisposable
    {
        public bool Disposed { get; private set; }

        public Task HandleAsync(string value, QueueMessage job, CancellationToken cancel)
        {
            begun.Writer.TryWrite(this);
            return Task.Delay(Timeout.Infinite, cancel);
        }

        public void Dispose() => Disposed = true;
    }

    private sealed class Log : ILoggerProvider, ILogger
    {
        public Channel<MqException> Errors { get; } = Channel.CreateUnbounded<MqException>();

        public ILogger CreateLogger(string categoryName) => this;

        public bool IsEnabled(LogLevel logLevel) => true;

        public IDisposable? BeginScope<T>(T state)
            where T : notnull => null;

        public void Dispose() => Errors.Writer.TryComplete();

        void ILogger.Log<T>(
            LogLevel level, EventId id, T state, Exception? error, Func<T, Exception?, string> text)
        {
            if (error is MqException failure)
            {
                Errors.Writer.TryWrite(failure);
            }
        }
    }
}
