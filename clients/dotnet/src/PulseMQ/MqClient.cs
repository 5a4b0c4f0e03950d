namespace PulseMQ;

/// <summary>The connections to one cluster. Thread-safe; an application needs one.</summary>
public sealed class MqClient : IAsyncDisposable
{
    private readonly Cluster cluster;

    /// <summary>
    /// Makes a client that connects when it is first used, to mq://host:port,host:port, or to
    /// mqs:// with TLS.
    /// </summary>
    public MqClient(string brokers, ClientOptions? options = null)
    {
        options ??= new();
        options.Validate();
        var (seeds, tls) = Address.ParseSeeds(brokers);
        cluster = new Cluster(seeds, tls ? options with { Tls = options.Tls ?? new() } : options);
        Admin = new Admin(cluster);
    }

    /// <summary>Topics and groups.</summary>
    public Admin Admin { get; }

    /// <summary>Makes a client and tries each address once; fails with the reasons.</summary>
    public static async Task<MqClient> ConnectAsync(
        string brokers, ClientOptions? options = null, CancellationToken cancel = default)
    {
        var client = new MqClient(brokers, options);
        try
        {
            await client.cluster.Loop.Run(client.cluster.Pool.Any, cancel).ConfigureAwait(false);
            return client;
        }
        catch (Exception)
        {
            await client.DisposeAsync().ConfigureAwait(false);
            throw;
        }
    }

    /// <summary>Makes a producer, for any topics.</summary>
    public Producer CreateProducer(ProducerOptions? options = null) =>
        new(cluster, options ?? new());

    /// <summary>Makes a consumer whose partitions the application assigns.</summary>
    public Consumer CreateConsumer(ConsumerOptions? options = null) =>
        new(cluster, options ?? new());

    /// <summary>Makes a member of a stream group, which joins in the background.</summary>
    public GroupConsumer CreateGroupConsumer(
        string group, IEnumerable<string> topics, GroupOptions? options = null) =>
        new(cluster, group, [.. topics], options ?? new());

    /// <summary>Makes a member of a queue group, which joins in the background.</summary>
    public QueueConsumer CreateQueueConsumer(
        string group, IEnumerable<string> topics, QueueOptions? options = null) =>
        new(cluster, group, [.. topics], options ?? new());

    /// <summary>
    /// Closes producers and consumers, without waiting for handlers, and then the connections.
    /// </summary>
    public Task CloseAsync(TimeSpan timeout) =>
        cluster.Loop.Run(() => cluster.Close(Deadline.After(timeout)));

    /// <summary>Closes within 30 seconds.</summary>
    public ValueTask DisposeAsync() => new(CloseAsync(Deadline.CloseTimeout));
}
