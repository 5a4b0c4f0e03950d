using System.Runtime.InteropServices;

namespace PulseMQ.Tests;

internal static class TestBrokerTests
{
    public static async Task MessagesAreReadWholeAfterARestart()
    {
        using var broker = await TestBroker.StartAsync("partitions.default-count=1");
        await broker.CreateTopicsAsync("t");
        await using var client = new MqClient(broker.Address);
        var producer = client.CreateProducer();
        await producer.SendAsync(new("t", new byte[300_000]) { Key = [0xff] });
        await producer.SendAsync(new("t", null) { Headers = [Header.Of("a", "b")] });
        await Task.WhenAll(Enumerable.Range(0, 1000).Select(i => producer.SendAsync("t", $"{i}")));
        await broker.RestartAsync();
        var consumer = client.CreateConsumer();
        await consumer.AssignAsync("t", Position.Earliest);
        Assert.Equal(await consumer.Take(1002).ToListAsync(), await broker.GetMessagesAsync("t"));
    }

    public static async Task AGroupWithWaitingJobsIsNotIdle()
    {
        using var broker = await TestBroker.StartAsync();
        await using var client = new MqClient(broker.Address);
        await client.Admin.CreateQueueAsync(new("t", 1));
        await client.CreateProducer().SendAsync("t", "one");
        var busy = await Assert.Fails<TimeoutException>(broker.WaitUntilIdleAsync("t", new(0)));
        Assert.True(busy.Message.Contains("1 ready"), $"expected a ready job, got {busy.Message}");
        await Assert.Fails<TimeoutException>(broker.WaitUntilIdleAsync("unknown", new(0)));
    }

    public static async Task ThreeNodesAllowThreeReplicas()
    {
        using var broker = await TestBroker.StartAsync(nodes: 3);
        await using var client = new MqClient(broker.Address);
        await client.Admin.CreateTopicAsync(new("t", 1, Replicas: 3));
    }

    public static void ThePackagedBinaryIsFoundAndMadeExecutable()
    {
        var root = Directory.CreateTempSubdirectory("pulsemq-package").FullName;
        Assert.Equal("pulsemq", BrokerBinary.Find(null, root));
        var system = OperatingSystem.IsMacOS() ? "osx" : "linux";
        var cpu = RuntimeInformation.OSArchitecture == Architecture.X64 ? "x64" : "arm64";
        var binary = new FileInfo($"{root}/runtimes/{system}-{cpu}/native/pulsemq-test-broker");
        binary.Directory!.Create();
        File.WriteAllText(binary.FullName, "");
        Assert.Equal("own", BrokerBinary.Find("own", root));
        Assert.Equal(binary.FullName, BrokerBinary.Find(null, root));
        Assert.True(binary.UnixFileMode.HasFlag(UnixFileMode.UserExecute), "expected mode u+x");
        Directory.Delete(root, recursive: true);
    }
}
