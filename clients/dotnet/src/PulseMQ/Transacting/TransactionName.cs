namespace PulseMQ.Transacting;

/// <summary>A transactional ID. It runs one transaction at a time.</summary>
internal sealed class TransactionName(
    Cluster cluster, uint timeoutMs, TransactionRef reference, Connection connection)
{
    private const string TransactionsTopic = "__pulsemq.transactions";

    private static readonly TimeSpan IdleMax = TimeSpan.FromMinutes(10);
    private static readonly TimeSpan AbortTimeout = TimeSpan.FromSeconds(2);

    private Deadline usableUntil;

    // How many attempts of the current END_TRANSACTION may have reached a broker.
    private int sent;

    public uint TimeoutMs => timeoutMs;
    public TransactionRef Reference { get; private set; } = reference;

    /// <summary>A name becomes invalid when its connection closes.</summary>
    public bool IsUsable => connection.IsOpen && !usableUntil.Passed;

    public static Task<TransactionName> Create(
        Cluster cluster, uint timeoutMs, CancellationToken cancel)
    {
        var name = "";
        return cluster.Retry(
            () => cluster.Coordinator(name, TransactionsTopic), Attempt, null, cancel);

        async Task<TransactionName> Attempt()
        {
            // Each attempt needs a new name, because a lost connection invalidates the last one.
            name = Guid.NewGuid().ToString("N");
            var coordinator = await Connect(cluster, name);
            var request = new InitTransactionRequest { Name = name, TimeoutMs = timeoutMs };
            var response = await coordinator.Call<InitTransactionResponse>(request.Write);
            var first = new TransactionRef
            {
                Name = request.Name,
                ProducerId = response.ProducerId,
                ProducerEpoch = response.ProducerEpoch,
            };
            return new(cluster, timeoutMs, first, coordinator);
        }
    }

    /// <summary>Retries until the outcome is known or the call is canceled.</summary>
    public async Task Commit(CancellationToken cancel)
    {
        try
        {
            var next = await End(true, Deadline.Never, cancel);
            Reference =
                Reference with { ProducerId = next.ProducerId, ProducerEpoch = next.ProducerEpoch };
            usableUntil = Deadline.After(IdleMax);
        }
        catch (Exception e) when (!ProvesAbort(e))
        {
            throw new MqOutcomeUnknownException(e);
        }
    }

    /// <summary>Never fails, because a transaction cannot commit unless its client asks.</summary>
    public Task Abort()
    {
        var aborted = End(false, Deadline.After(AbortTimeout), CancellationToken.None);
        Loop.Forget(aborted);
        return Task.WhenAny(aborted);
    }

    private static async Task<Connection> Connect(Cluster cluster, string name)
    {
        try
        {
            _ = cluster.Metadata.Known(TransactionsTopic)
                ?? await cluster.Metadata.Refresh(TransactionsTopic);
        }
        catch (MqException e)
            when (e.Code is Code.UnknownTopic or Code.InvalidName or Code.NotAllowed)
        {
            // No transaction has run yet, or the broker is too old to know the topic.
            return await cluster.Pool.Any();
        }

        var partition = cluster.Coordinator(name, TransactionsTopic);
        return (await cluster.Leader(partition, Lane.Produce)).Connection;
    }

    private bool ProvesAbort(Exception e) =>
        sent == 0
            || e is MqException { Code: Code.TransactionAborted }
            || (sent == 1 && e is MqException { Code: Code.UnknownTransaction });

    private Task<EndTransactionResponse> End(bool commit, Deadline until, CancellationToken cancel)
    {
        var request = new EndTransactionRequest { Transaction = Reference, Commit = commit };
        sent = 0;
        return cluster.Retry(
            () => cluster.Coordinator(Reference.Name, TransactionsTopic), Attempt, until, cancel);

        async Task<EndTransactionResponse> Attempt()
        {
            var coordinator = await Connect(cluster, Reference.Name);

            // The caller may already have reported an abort.
            cancel.ThrowIfCancellationRequested();

            // A retry keeps the first connection, so that the pool drops the name if it has closed.
            connection = ++sent == 1 ? coordinator : connection;
            return await coordinator.Call<EndTransactionResponse>(request.Write);
        }
    }
}
