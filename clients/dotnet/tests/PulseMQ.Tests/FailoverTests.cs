namespace PulseMQ.Tests;

internal static class FailoverTests
{
    public static async Task IdleConnectionsShareABusyOnesPings()
    {
        using var nodes = new FakeCluster();
        var pings = 0;
        nodes.On<PingRequest>(request =>
        {
            Interlocked.Increment(ref pings);
            request.Respond(FakeCluster.Empty<PingResponse>());
        });
        var loop = new Loop((_, _) => { });
        var pool = new ConnectionPool(loop, [], new());
        pool.Advertised[1] = Address.Parse(nodes.Address(1));
        await loop.Run(async () =>
        {
            var all = await Task.WhenAll(Enum.GetValues<Lane>().Select(lane => pool.To(1, lane)));
            Loop.Forget(all[0].Call<HeartbeatResponse>(FakeCluster.Empty<HeartbeatRequest>().Write));
            for (var tick = 0; tick < 12; tick++)
            {
                await Failover.Probe(pool.Open);
            }

            Assert.Equal(4, pings);

            // When the broker hangs, the idle connections stall as soon as the busy one.
            nodes.On<PingRequest>(_ => { });
            for (var tick = 0; tick < 8; tick++)
            {
                Loop.Forget(Failover.Probe(pool.Open));
            }

            Assert.Equal([8, 8, 8], all.Select(connection => connection.SilentTicks));
            pool.Close();
        });
    }
}
