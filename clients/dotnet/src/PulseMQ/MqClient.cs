namespace PulseMQ;

/// <summary>
/// A client for one PulseMQ cluster. It is thread-safe, so an application needs only one.
/// </summary>
public sealed class MqClient : IAsyncDisposable
{
    private readonly Cluster cluster;

    /// <summary>
    /// Creates a client that connects on first use. The address is <c>mq://host:port,host:port</c>,
    /// or <c>mqs://</c> for TLS.
    /// </summary>
    public MqClient(string brokers, ClientOptions? options = null)
    {
        options ??= new();
        options.Validate();
        var (seeds, tls) = Address.ParseSeeds(brokers);
        cluster = new Cluster(seeds, tls ? options with { Tls = options.Tls ?? new() } : options);
        Admin = new Admin(cluster);
    }

    /// <summary>Gets the admin API for topics and groups.</summary>
    public Admin Admin { get; }

    /// <summary>
    /// Creates a client and connects it, trying each address once. It throws an
    /// <see cref="MqException"/> if no broker is reachable or authentication fails.
    /// </summary>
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

    /// <summary>Creates a producer that can send to any topic.</summary>
    public Producer CreateProducer(ProducerOptions? options = null) =>
        new(cluster, options ?? new());

    /// <summary>Creates a consumer whose partitions the application assigns.</summary>
    public Consumer CreateConsumer(ConsumerOptions? options = null) =>
        new(cluster, options ?? new());

    /// <summary>Creates a consumer that joins a consumer group in the background.</summary>
    public GroupConsumer CreateGroupConsumer(
        string group, IEnumerable<string> topics, GroupOptions? options = null) =>
        new(cluster, group, [.. topics], options ?? new());

    /// <summary>Creates a worker that joins a queue group in the background.</summary>
    public QueueConsumer CreateQueueConsumer(
        string group, IEnumerable<string> topics, QueueOptions? options = null) =>
        new(cluster, group, [.. topics], options ?? new());

    /// <summary>
    /// Closes the client's producers and consumers, and then its connections. It does not wait for
    /// running handlers; close a consumer first if you need that.
    /// </summary>
    public Task CloseAsync(TimeSpan timeout) =>
        cluster.Loop.Run(() => cluster.Close(Deadline.After(timeout)));

    /// <summary>Closes the client, waiting up to 30 seconds.</summary>
    public ValueTask DisposeAsync() => new(CloseAsync(Deadline.CloseTimeout));
}
