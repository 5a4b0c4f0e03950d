using System.Threading.Channels;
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
        pool.Release(block, Half);
        Assert.True(pool.Retain(1) is null, "the pool exceeded its limit");
        pool.Release(block, Half);
        Assert.Equal(0, pool.Retain(1)!.Output.Length);
    }

    public static async Task AStalledPartitionDoesNotKeepBlocksInUse()
    {
        const int Count = 200;
        using var brokers = new FakeCluster();
        var cluster = new Cluster(Address.ParseSeeds(brokers.Address(1)).Item1, new());
        var buffer = new SendBuffer(
            cluster,
            new() { BufferBytes = 16 << 20, BatchRecords = 10, DeliveryTimeout = Assert.Patience });
        var stalled = Channel.CreateUnbounded<FakeCluster.Request>();
        brokers.On<ProduceRequest>(request =>
        {
            if (request.Frame.As<ProduceRequest>().Partition == 0)
            {
                stalled.Writer.TryWrite(request);
            }
            else
            {
                request.Respond(FakeCluster.Stored);
            }
        });
        lock (cluster.Loop.Gate)
        {
            for (var n = 0; n < Count; n++)
            {
                Add(0, [(byte)n]);
                Add(1, new byte[16_000]);
                Add(1, new byte[16_000]);
            }

            Assert.True(buffer.PooledBytes > 4 << 20, "expected the backlog to be in the pool");
        }

        await Assert.Eventually(() => buffer.PooledBytes == 0, "expected the blocks to be freed");
        Assert.Equal(0, buffer.Failures);

        // Most of these batches are built from the bodies that were moved.
        for (var n = 0; n < Count;)
        {
            var request = await stalled.Reader.ReadAsync();
            var batch = RecordBatch.First(request.Frame.As<ProduceRequest>().Batch);
            batch.Records(default, 0).ForEach(record => Assert.Equal(n++, record.Value![0]));
            request.Respond(FakeCluster.Stored);
        }

        await cluster.Loop.Run(buffer.Flush);
        Assert.Equal(0, buffer.Failures);
        await cluster.Loop.Run(() => cluster.Close(Deadline.After(Assert.Patience)));

        void Add(int partition, byte[] value)
        {
            var record = new ProducerRecord("t", value) { Partition = partition };
            var body = new RecordBody(record);
            var send = new UnroutedRecord(new(record, body.Size, null), Destination.Of(record));
            Assert.True(buffer.TryAdd(send, body), "expected room in the buffer");
        }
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
