namespace PulseMQ;

/// <summary>
/// A client for one PulseMQ cluster. It is thread-safe, so an application needs only one.
/// </summary>
public sealed class MqClient : IMqClient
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
        options = tls ? options with { Tls = options.Tls ?? new() } : options;
        foreach (var seed in seeds)
        {
            if (PlaintextTokens.Objection(options, seed) is { } objection)
            {
                throw new ArgumentException(objection);
            }
        }

        cluster = new Cluster(seeds, options);
        Admin = new Admin(cluster);
    }

    /// <inheritdoc cref="IMqClient.Admin"/>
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

    /// <inheritdoc cref="IMqClient.CreateProducer(ProducerOptions)"/>
    public Producer CreateProducer(ProducerOptions? options = null) =>
        new(cluster, options ?? new());

    /// <inheritdoc cref="IMqClient.CreateProducer{T}"/>
    public Producer<T> CreateProducer<T>(string topic, ProducerOptions? options = null) =>
        new(CreateProducer(options), cluster.Options.Serializer, topic);

    /// <inheritdoc cref="IMqClient.CreateConsumer"/>
    public Consumer CreateConsumer(ConsumerOptions? options = null) =>
        new(cluster, options ?? new());

    /// <inheritdoc cref="IMqClient.CreateGroupConsumer"/>
    public GroupConsumer CreateGroupConsumer(
        string group, IEnumerable<string> topics, GroupOptions? options = null) =>
        new(cluster, group, [.. topics], options ?? new());

    /// <inheritdoc cref="IMqClient.CreateQueueConsumer"/>
    public QueueConsumer CreateQueueConsumer(
        string group, IEnumerable<string> topics, QueueOptions? options = null) =>
        new(cluster, group, [.. topics], options ?? new());

    /// <inheritdoc cref="IMqClient.CreateRequesterAsync"/>
    public async Task<Requester> CreateRequesterAsync(
        string replyTopic, CancellationToken cancel = default)
    {
        var partitions = await Admin.GetPartitionsAsync(replyTopic, cancel).ConfigureAwait(false);
        var replies = partitions[Random.Shared.Next(partitions.Length)];
        var end = await Admin.GetOffsetAsync(replies, Position.Latest, cancel)
            .ConfigureAwait(false);
        var consumer = CreateConsumer(new() { Reset = Position.Earliest, SkipDamaged = true });
        await consumer.AssignAsync(replies, Position.At(end), CancellationToken.None)
            .ConfigureAwait(false);
        var producer = CreateProducer(new() { ReportsFailures = false });
        return new(producer, consumer, cluster.Options.Serializer, replies);
    }

    /// <inheritdoc/>
    public Task TransactAsync(
        Func<IMqTransaction, Task> work, TimeSpan? timeout = null, CancellationToken cancel = default)
    {
        var timeoutMs =
            timeout is { } given ? Require.Positive(given, nameof(timeout)).TotalMilliseconds : 0;
        return new Transaction(cluster, (uint)timeoutMs, cancel).Run(work);
    }

    /// <inheritdoc/>
    public T Decode<T>(ConsumerRecord record) => cluster.Options.Serializer.Decode<T>(record);

    /// <inheritdoc/>
    public async Task CloseAsync(TimeSpan timeout)
    {
        await cluster.Loop.Run(() => cluster.Close(Deadline.After(timeout))).ConfigureAwait(false);
        await cluster.Producers.Failed.Report(null).ConfigureAwait(false);
    }

    /// <summary>Works like <see cref="CloseAsync"/> with a timeout of 30 seconds.</summary>
    public ValueTask DisposeAsync() => new(CloseAsync(Deadline.CloseTimeout));

    /// <summary>Works like <see cref="DisposeAsync"/>, but blocks.</summary>
    public void Dispose() => DisposeAsync().AsTask().GetAwaiter().GetResult();

    IAdmin IMqClient.Admin => Admin;

    IProducer IMqClient.CreateProducer(ProducerOptions? options) => CreateProducer(options);

    IProducer<T> IMqClient.CreateProducer<T>(string topic, ProducerOptions? options) =>
        CreateProducer<T>(topic, options);

    IConsumer IMqClient.CreateConsumer(ConsumerOptions? options) => CreateConsumer(options);

    IGroupConsumer IMqClient.CreateGroupConsumer(
        string group, IEnumerable<string> topics, GroupOptions? options) =>
        CreateGroupConsumer(group, topics, options);

    IQueueConsumer IMqClient.CreateQueueConsumer(
        string group, IEnumerable<string> topics, QueueOptions? options) =>
        CreateQueueConsumer(group, topics, options);

    async Task<IRequester> IMqClient.CreateRequesterAsync(
        string replyTopic, CancellationToken cancel) =>
        await CreateRequesterAsync(replyTopic, cancel).ConfigureAwait(false);
}
