using PulseMQ.Producing;

namespace PulseMQ.Tests;

/// <summary>Tests the memory that a producer reuses while it has a backlog.</summary>
internal static class BacklogTests
{
    public static void ABlockIsFreedByItsLastRecord()
    {
        const int Half = BlockPool.BlockBytes / 2;
        var pool = new BlockPool(BlockPool.BlockBytes);
        var block = pool.Retain(Half)!;
        block.Output.Extend(Half);
        Assert.True(pool.Retain(Half) == block, "the second half of the block was not used");
        block.Output.Extend(Half);
        pool.Release(block);
        Assert.True(pool.Retain(1) is null, "the pool exceeded its limit");
        pool.Release(block);
        Assert.Equal(0, pool.Retain(1)!.Output.Length);
    }

    public static async Task MessagesAreStoredUnchangedWhileMemoryIsReused()
    {
        const int Count = 3000;
        using var broker = await TestBroker.StartAsync();
        await using var client = new MqClient(broker.Address);
        await client.Admin.CreateTopicAsync(new("t", 3));
        var producer = client.CreateProducer(
            new() { BufferBytes = 4 * BlockPool.BlockBytes, DeliveryTimeout = Assert.Patience });
        List<Task> results = [];
        for (var n = 0; n < Count; n++)
        {
            var value = Value(n);
            var submitted = producer.SubmitAsync(
                new("t", value) { Partition = n % 3, Headers = [Header.Of($"é{n}", "v")] });
            Array.Clear(value); // The producer has a copy, even if the send is waiting for room.
            results.Add(await submitted);
        }

        await Task.WhenAll(results);
        var consumer = client.CreateConsumer();
        await consumer.AssignAsync("t", Position.Earliest);
        for (var read = 0; read < Count;)
        {
            foreach (var record in await consumer.PollAsync(Count, Assert.Patience))
            {
                var n = ((int)record.Offset * 3) + record.Partition.Number;
                Assert.True(Value(n).AsSpan().SequenceEqual(record.Value), $"message {n} differs");
                Assert.Equal($"é{n}", record.Headers[0].Name);
                read++;
            }
        }

        // Some values are too large for the pool.
        static byte[] Value(int n)
        {
            var random = new Random(n);
            var value = new byte[random.Next(BlockPool.BodyBytesMax + 1000)];
            random.NextBytes(value);
            return value;
        }
    }
}
