namespace PulseMQ.Transacting;

/// <summary>A client's pool of transactional IDs.</summary>
internal sealed class TransactionNames(Cluster cluster)
{
    // Limits the transactions that are writing, and also the idle names.
    private const int NamesMax = 256;

    private readonly Signal freed = new(cluster.Loop);
    private readonly List<TransactionName> idle = [];
    private int taken;
    private int warned;

    /// <summary>Returns a name with the given timeout. The caller must call Give afterward.</summary>
    public async Task<TransactionName> Take(uint timeoutMs, CancellationToken cancel)
    {
        cancel.ThrowIfCancellationRequested();
        while (taken == NamesMax)
        {
            await freed.Next(Deadline.After(Deadline.Grace), cancel);
            cancel.ThrowIfCancellationRequested();
            if (cluster.Pool.Closed)
            {
                throw MqException.Closed("client");
            }
        }

        taken++;
        idle.RemoveAll(name => !name.IsUsable);
        if (idle.FindLast(name => name.TimeoutMs == timeoutMs) is { } reused)
        {
            idle.Remove(reused);
            return reused;
        }

        try
        {
            return await TransactionName.Create(cluster, timeoutMs, cancel);
        }
        catch (Exception)
        {
            Give(null);
            throw;
        }
    }

    /// <summary>Ends the use of a name. Pass null if the name must not be used again.</summary>
    public void Give(TransactionName? name)
    {
        if (name is not null)
        {
            idle.Add(name);
            idle.RemoveRange(0, Math.Max(0, idle.Count - NamesMax));
        }

        taken--;
        freed.Pulse();
    }

    /// <summary>Logs only the first warning of all the client's transactions.</summary>
    public void WarnOnce(string warning)
    {
        if (Interlocked.Exchange(ref warned, 1) == 0)
        {
            cluster.Loop.Warn(warning);
        }
    }
}
