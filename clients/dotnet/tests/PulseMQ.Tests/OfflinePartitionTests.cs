using System.Net;

namespace PulseMQ.Tests;

/// <summary>
/// An offline partition with uncommitted progress does not delay a consumer's other partitions.
/// </summary>
internal static class OfflinePartitionTests
{
    private static readonly TimeSpan Long = TimeSpan.FromMinutes(5);

    public static async Task CommitsAndRebalancesContinue()
    {
        var brokers = await StartCluster();
        using TestBroker first = brokers[0], second = brokers[1], third = brokers[2];
        await using var setup = new MqClient(first.Address, new() { RequestTimeout = Long });
        await using var client = new MqClient(
            first.Address,
            new() { ConnectTimeout = Long, RequestTimeout = TimeSpan.FromSeconds(5) });
        await setup.Admin.CreateTopicAsync(new("replicated", 1, 3));
        await setup.Admin.CreateTopicAsync(new("t", 3, 1));
        var producer = setup.CreateProducer();
        await producer.SendAsync("replicated", "v");
        await SendToEachPartition();
        await SendToEachPartition();
        var consumer = client.CreateGroupConsumer(
            "g",
            ["t", "replicated"],
            new()
            {
                AutoMark = false,
                CommitInterval = Long,
                RebalanceTimeout = Long,

                // Without a callback, the rebalance would wait for the record that is never acked.
                OnRevoked = (_, _) => Task.CompletedTask,
            });
        var records = await Read(7);
        records.RemoveAll(record => record.Partition.Topic != "t");
        await consumer.PollAsync(1, TimeSpan.Zero);

        third.Kill();
        records.FindAll(record => record.Offset == 0).ForEach(consumer.MarkProcessed);
        await CommitFails("timed out");
        await CommitFails("no connection");
        var other = setup.CreateGroupConsumer("g", ["replicated"]);
        Assert.Equal(1, (await other.PollAsync(1, Long)).Count);
        records.ForEach(consumer.MarkProcessed);
        await CommitFails("no connection");

        await third.RestartAsync();
        await SendToEachPartition();
        await Read(3); // the consumer has found every leader
        Assert.Equal(2, await FullyCommitted());
        await consumer.CommitMarkedAsync();
        Assert.Equal(3, await FullyCommitted());

        Task SendToEachPartition() => Task.WhenAll(
            Enumerable.Range(0, 3).Select(n => producer.SendAsync(new("t", []) { Partition = n })));

        async Task<List<ConsumerRecord>> Read(int count)
        {
            List<ConsumerRecord> read = [];
            while (read.Count < count)
            {
                read.AddRange(await consumer.PollAsync(1, Long));
            }

            return read;
        }

        async Task CommitFails(string text)
        {
            var e = await Assert.Fails<MqException>(consumer.CommitMarkedAsync());
            Assert.True(e.Message.Contains(text, StringComparison.Ordinal), e.Message);
        }

        async Task<int> FullyCommitted() =>
            (await setup.Admin.GetGroupOffsetsAsync("g")).Count(each => each.Committed == 2);
    }

    /// <summary>Starts three brokers, and waits until the cluster can lose one.</summary>
    private static async Task<TestBroker[]> StartCluster()
    {
        var seeds = Enumerable.Range(0, 3).Select(_ => TestBroker.FreeAddress()).ToList();
        var canStop = new Uri($"http://{TestBroker.FreeAddress()}/can-stop");
        var brokers = await Task.WhenAll(seeds.Select((own, i) => TestBroker.StartWithAdmin(
            i == 0 ? canStop.Authority : "127.0.0.1:0",
            $"broker.node-id={i + 1}",
            $"cluster.listen={own}",
            $"cluster.seeds={string.Join(',', seeds)}",
            "replication.factor=3")));
        using var http = new HttpClient();
        while ((await http.GetAsync(canStop)).StatusCode == HttpStatusCode.ServiceUnavailable)
        {
            await Task.Delay(50);
        }

        return brokers;
    }
}
