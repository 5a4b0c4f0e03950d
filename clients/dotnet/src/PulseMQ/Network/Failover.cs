namespace PulseMQ.Network;

/// <summary>
/// Leaves a broker that hangs: "A silent leader" in docs/protocol/behaviour.md. Silence is counted
/// in ticks, since a pause of this process is not the broker's fault.
/// </summary>
internal sealed class Failover(ConnectionPool pool, Metadata metadata)
{
    private const int TickMs = 250;
    private const int PingTicks = 3;
    private const int StalledTicks = 8;
    private const int AnswerWaitMs = 1000;

    private IEnumerable<Connection> Stalled => pool.Open.Where(c => c.SilentTicks >= StalledTicks);

    /// <summary>
    /// Counts one tick and pings the silent connections. Traffic from a broker also counts for its
    /// idle connections. Those are pinged a tick later, so another one's response can spare them.
    /// </summary>
    public static Task Probe(List<Connection> open)
    {
        var heard = open.Where(c => c.SilentTicks == 0).Select(c => c.Hello.NodeId).ToHashSet();
        List<Task> pings = [];
        foreach (var connection in open)
        {
            if (connection.IsIdle && heard.Contains(connection.Hello.NodeId))
            {
                connection.ResetSilence();
            }

            var ticks = connection.CountSilence();
            if (ticks == PingTicks + 1 || (ticks == PingTicks && !connection.IsIdle))
            {
                pings.Add(connection.Ping());
            }
        }

        return Task.WhenAll(pings);
    }

    public async Task Watch()
    {
        Task? suspects = null;
        while (!pool.Closed)
        {
            if (metadata.Silence.TimeoutMs > 0)
            {
                suspects ??= new Suspects(pool, metadata).Watch();
            }

            if (pool.Advertised.Count > 1)
            {
                Loop.Forget(Probe(pool.Open));
            }

            foreach (var node in Stalled.Select(each => each.Hello.NodeId).Distinct())
            {
                // After a failure another broker is drawn at the next tick.
                var left = LeaveIfDeposed(node);
                Loop.Forget(left);
                await Task.WhenAny(left, Task.Delay(AnswerWaitMs));
            }

            await Task.Delay(TickMs);
        }
    }

    private async Task LeaveIfDeposed(uint node)
    {
        var drawn = pool.Advertised.Keys.Shuffle().First(other => other != node);
        var topics = await metadata.RefreshLedBy(node, await pool.To(drawn, Lane.Produce));
        if (topics.SelectMany(t => t.Partitions).Any(p => p.Leader == node && p.Replicas.Count > 1))
        {
            return;
        }

        foreach (var connection in Stalled.Where(each => each.Hello.NodeId == node))
        {
            connection.Close(new TimeoutException("the broker stopped responding while other nodes still respond"));
        }
    }
}
