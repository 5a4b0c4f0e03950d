using System.Collections.Concurrent;

namespace PulseMQ.Tests;

/// <summary>A broker with the topic "t", and a client that keeps its warnings.</summary>
internal sealed class GroupFixture
{
    private readonly ConcurrentQueue<string> warnings = [];

    private GroupFixture(string address) =>
        Client = new(address, new() { OnWarning = (text, _) => warnings.Enqueue(text) });

    public MqClient Client { get; }

    /// <summary>Runs a test on a topic with the same number of records in each partition.</summary>
    public static async Task With(int partitions, int records, Func<GroupFixture, Task> test)
    {
        using var broker = await TestBroker.StartAsync();
        var fixture = new GroupFixture(broker.Address);
        await using var client = fixture.Client;
        await fixture.CreateTopic(partitions, records);
        await test(fixture);
    }

    public static TaskCompletionSource Gate() => new(TaskCreationOptions.RunContinuationsAsynchronously);

    public async Task CreateTopic(int partitions, int records)
    {
        await Client.Admin.CreateTopicAsync(new("t", partitions));
        await using var producer = Client.CreateProducer();
        for (var i = 0; i < partitions * records; i++)
        {
            await producer.SendAsync(new("t", []) { Partition = i % partitions });
        }
    }

    public GroupConsumer Join(GroupOptions? options = null) =>
        Client.CreateGroupConsumer("g", ["t"], options);

    /// <summary>Returns the number of records that the group has committed.</summary>
    public async Task<long> Committed() =>
        (await Client.Admin.GetGroupOffsetsAsync("g")).Sum(each => Math.Max(0, each.Committed));

    public Task Warned(string text) => Assert.Eventually(
        () => warnings.Any(each => each.Contains(text)), $"expected a warning with '{text}'");
}
