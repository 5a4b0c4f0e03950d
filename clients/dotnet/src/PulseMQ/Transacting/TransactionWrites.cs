using System.Runtime.ExceptionServices;

namespace PulseMQ.Transacting;

/// <summary>A transaction's buffered messages for one partition.</summary>
internal sealed class TransactionBatch(Partition partition)
{
    public Partition Partition => partition;
    public List<PendingRecord> Records { get; } = [];
    public long Bytes { get; set; }

    /// <summary>The sequence number of the first buffered message.</summary>
    public int Sequence { get; set; }
}

/// <summary>Buffers a transaction's messages, jobs and offsets, and writes them.</summary>
internal sealed class TransactionWrites(Cluster cluster)
{
    private const int BatchBytesMax = 256 << 10;

    // How far the broker lets a replayed job exceed the size limit, for its extra header.
    private const int ReplayRoomBytes = 1 << 10;

    private const int BatchRecordsMax = 8192;
    private const int BufferBytesMax = 4 << 20;

    private readonly Dictionary<Partition, TransactionBatch> batches = [];

    // By topic, the partition for messages without a key.
    private readonly Dictionary<string, int> sticky = [];
    private long bytes;

    public List<QueueMessage> Jobs { get; } = [];
    public List<StagedOffset> Offsets { get; } = [];
    public bool IsEmpty => batches.Count + Jobs.Count + Offsets.Count == 0;

    public async Task<TransactionBatch> BatchFor(Destination to, CancellationToken cancel)
    {
        var topic = cluster.Metadata.Recent(to.Topic, Deadline.Now);
        if (topic is null || !topic.Has(to.Partition ?? 0))
        {
            topic = await Refresh(new(to.Topic, 0), cancel);
        }

        var number = to.Partition
            ?? (to.Key is { } key ? Murmur2.Partition(key, topic.Leaders.Length) : Sticky(topic));
        var partition = new Partition(to.Topic, number);
        return topic.Has(number)
            ? batches.GetValueOrDefault(partition) ?? (batches[partition] = new(partition))
            : throw topic.Lacks(number);
    }

    public bool Fits(TransactionBatch batch, PendingRecord record) =>
        (bytes == 0 || bytes + record.Size <= BufferBytesMax)
            && (batch.Bytes == 0
                || RecordBatch.HeaderBytes + batch.Bytes + record.Size <= BatchBytesMax)
            && batch.Records.Count < BatchRecordsMax;

    public void Add(TransactionBatch batch, PendingRecord record)
    {
        batch.Records.Add(record);
        batch.Bytes += record.Size;
        bytes += record.Size;
    }

    /// <summary>Drops the buffered messages once they have a result.</summary>
    public void Discard(Exception? failure)
    {
        foreach (var batch in batches.Values)
        {
            foreach (var record in batch.Records)
            {
                if (failure is not null)
                {
                    Telemetry.Fail(record.Activity, failure);
                }

                record.Activity?.Stop();
            }

            batch.Sequence = (batch.Sequence + batch.Records.Count) & int.MaxValue;
            batch.Records.Clear();
            batch.Bytes = 0;
        }

        bytes = 0;
    }

    /// <summary>
    /// Sends the batches in parallel, and with the last write also the jobs and offsets. The first
    /// failure cancels the other writes.
    /// </summary>
    public async Task Write(TransactionRef transaction, bool last, CancellationToken cancel)
    {
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(cancel);
        var token = stop.Token;
        var writes = batches.Values.Where(batch => batch.Records.Count > 0)
            .Select(b => Produce(transaction, b.Partition, [.. b.Records], b.Sequence, token));
        if (last)
        {
            Jobs.ForEach(Inbox.Hold);
            var holds =
                from job in Jobs
                group job by job.Settler into same
                from request in same.Key.HoldRequests(same, transaction)
                select Hold(same.First().Record.Partition, request, token);
            writes = writes.Concat(holds).Concat(Offsets.Select(o => Stage(transaction, o, token)));
        }

        Exception? first = null;
        await Task.WhenAll(writes.Select(Watch).ToList());
        if (first is not null)
        {
            ExceptionDispatchInfo.Throw(first);
        }

        async Task Watch(Task write)
        {
            try
            {
                await write;
            }
            catch (Exception e)
            {
                first ??= e;
                await stop.CancelAsync();
            }
        }
    }

    private static void ThrowUnlessAllSucceeded(List<Failure> results, int wanted)
    {
        results.ForEach(MqException.ThrowIfSet);
        if (results.Count != wanted)
        {
            throw new MqException(
                Code.Internal, $"the broker returned {results.Count} results for {wanted} items");
        }
    }

    /// <summary>Chooses at random, and prefers a partition with a leader.</summary>
    private int Sticky(Topic topic)
    {
        if (!sticky.TryGetValue(topic.Name, out var number))
        {
            sticky[topic.Name] = number = Enumerable.Range(0, topic.Leaders.Length).Shuffle()
                .FirstOrDefault(each => topic.Leaders[each].Node != 0);
        }

        return number;
    }

    /// <summary>Writes a batch. If it is too large, writes its halves in order.</summary>
    private async Task Produce(
        TransactionRef transaction,
        Partition partition,
        List<PendingRecord> records,
        int sequence,
        CancellationToken cancel)
    {
        var batch = RecordBatch.Build(
            records,
            Compression.None,
            new(transaction.ProducerId, transaction.ProducerEpoch, sequence));
        try
        {
            await Send(partition, Call, cancel);
        }
        catch (MqException e) when (e.Code == Code.BatchTooLarge && records.Count > 1)
        {
            var half = records.Count / 2;
            await Produce(transaction, partition, records[..half], sequence, cancel);
            await Produce(
                transaction, partition, records[half..], (sequence + half) & int.MaxValue, cancel);
        }

        Task Call(Guid topicId, Connection leader)
        {
            var limit = leader.Hello.Limits.BatchBytesMax;
            if (batch.Length > limit + ReplayRoomBytes)
            {
                // The broker would close the connection, which other partitions share.
                throw new MqException(
                    Code.BatchTooLarge,
                    $"{batch.Length} bytes exceeds the broker's batch limit of {limit}");
            }

            var request = new ProduceRequest
            {
                TopicId = topicId,
                Partition = partition.Index,
                LeaderEpoch = Cluster.NoEpoch,
                Acks = Acks.Durable,
                TimeoutMs = Deadline.After(cluster.Options.RequestTimeout).Milliseconds,
                Transaction = transaction,
                Batch = batch,
            };
            return leader.Call<ProduceResponse>(request.Write, request.TimeoutMs);
        }
    }

    private Task Hold(Partition partition, SettleRequest request, CancellationToken cancel)
    {
        return Send(partition, Call, cancel);

        async Task Call(Guid topicId, Connection leader)
        {
            var response = await leader.Call<SettleResponse>(request.Write);
            ThrowUnlessAllSucceeded([.. response.Ranges.Select(r => r.Error)], request.Ranges.Count);
        }
    }

    private async Task Stage(
        TransactionRef transaction, StagedOffset staged, CancellationToken cancel)
    {
        var request = new CommitOffsetRequest
        {
            Group = staged.Acks.Group,
            Seek = false,
            Items = [GroupOffsets.Item(staged.Owned.Ownership, staged.Next)],
            Transaction = transaction,
        };
        try
        {
            await Send(staged.Owned.Partition, Call, cancel);
        }
        catch (MqException e) when (e.Code == Code.StaleEpoch)
        {
            staged.Owned.Lost = true;
            throw;
        }

        async Task Call(Guid topicId, Connection leader)
        {
            var response = await leader.Call<CommitOffsetResponse>(request.Write);
            ThrowUnlessAllSucceeded([.. response.Items.Select(item => item.Error)], 1);
        }
    }

    /// <summary>Calls a partition's leader, and retries for up to the request timeout.</summary>
    private async Task Send(
        Partition partition, Func<Guid, Connection, Task> call, CancellationToken cancel)
    {
        try
        {
            await cluster.Retry(() => partition, Attempt, null, cancel);
        }
        catch (MqException e) when (e.Code == Code.UnknownTopic)
        {
            // The topic may have been recreated with a new ID.
            await Refresh(partition, cancel);
            await cluster.Retry(() => partition, Attempt, null, cancel);
        }

        async Task<bool> Attempt()
        {
            var (topicId, leader) = await cluster.Leader(partition, Lane.Produce);
            cancel.ThrowIfCancellationRequested();
            await call(topicId, leader);
            return true;
        }
    }

    private Task<Topic> Refresh(Partition partition, CancellationToken cancel) =>
        cluster.Retry(() => partition, () => cluster.Metadata.Refresh(partition.Topic), null, cancel);
}
