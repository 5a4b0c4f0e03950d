namespace PulseMQ.Tests;

/// <summary>
/// Consumers warn of an object that is missing from tiered storage, and skip nothing.
/// </summary>
internal static class StorageErrorTests
{
    public static Task AGroupConsumerWarns() => Check(async (client, group) =>
    {
        await using var consumer = client.CreateGroupConsumer(group, ["t"]);
        return await consumer.FirstAsync();
    });

    public static Task AQueueConsumerWarns() => Check(async (client, group) =>
    {
        await using var worker = client.CreateQueueConsumer(group, ["t"]);
        return (await worker.FirstAsync()).Record;
    });

    private static async Task Check(Func<MqClient, string, Task<ConsumerRecord>> readFirst)
    {
        var bucket = Directory.CreateTempSubdirectory("pulsemq-bucket").FullName;
        var warned = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        using var broker = await TestBroker.StartAsync(
            $"remote.url={bucket}", "storage.retention-interval=100ms");
        await using var client = new MqClient(broker.Address, new() { OnWarning = Warn });
        await client.Admin.CreateTopicAsync(new("t", 1)
        {
            Settings = { ["remote.storage.enable"] = "true", ["local.retention.bytes"] = "0" },
        });
        var producer = client.CreateProducer();
        for (var i = 0; i < 20; i++)
        {
            await producer.SendAsync("t", new string('x', 900_000)); // fills an object
        }

        string? first;
        while ((first = FirstObject(bucket)) is null)
        {
            await Task.Delay(50);
        }

        var hidden = Path.Join(bucket, "hidden");
        File.Move(first, hidden);
        var restored = Restore();

        // Reads succeed until the broker has deleted its local copy.
        for (var group = 0; !warned.Task.IsCompleted; group++)
        {
            Assert.Equal(0, (await readFirst(client, $"g{group}")).Offset);
        }

        await restored;
        broker.Kill();
        Directory.Delete(bucket, recursive: true);

        async Task Restore()
        {
            await warned.Task;
            File.Move(hidden, first);
        }

        void Warn(string text, Exception? cause)
        {
            if (cause is MqException { Code: Code.StorageError })
            {
                warned.TrySetResult();
            }
        }
    }

    private static string? FirstObject(string bucket) =>
        Directory.EnumerateFiles(bucket, "*", SearchOption.AllDirectories)
            .Where(path => Path.GetFileName(Path.GetDirectoryName(path)) == "data")
            .Min(StringComparer.Ordinal);
}
