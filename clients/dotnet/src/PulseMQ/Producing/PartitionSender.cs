using System.Buffers;

namespace PulseMQ.Producing;

/// <summary>
/// Sends the records of one partition in order, and each once: "Producing" in
/// docs/protocol/behaviour.md. A failure is acted on only when nothing is in flight, so that there
/// is one case to decide: the first batch has failed.
/// </summary>
internal sealed class PartitionSender(SendBuffer buffer, Partition partition)
{
    private const byte InFlightMax = 5;
    private const int CorruptionsMax = 3;

    // The broker doesn't count a delayed message's scheduling headers toward its size limit.
    private const int ScheduleRoomBytes = 128;

    // Building a smaller batch takes less time than getting the gate back from a busy sender.
    private const int LargeBatchBytes = 128 << 10;

    private static readonly Code[] Unsure =
        [Code.TimedOut, Code.ShuttingDown, Code.PartitionUnavailable, Code.StorageError];
    private static readonly ProduceResponse OldDuplicate = new()
    {
        BaseOffset = -1,
        AppendTimeMs = -1,
        LogStartOffset = -1,
        Durability = Durability.None,
        Duplicate = true,
    };

    private readonly Cluster cluster = buffer.Cluster;
    private readonly ProducerOptions options = buffer.Options;
    private readonly Signal changed = new(buffer.Cluster.Loop);
    private readonly Queue<PendingRecord> waiting = new();
    private readonly List<PendingBatch> batches = [];
    private readonly Backoff backoff = Backoff.Retry();
    private long waitingBytes;
    private long batchBytes = buffer.Options.BatchBytes;
    private Guid topicId;
    private Sequence? next;
    private bool running;

    // The connection to the leader, while Pipeline runs.
    private Connection? connection;

    // Null after a success. While it is not, one batch goes ahead alone.
    private MqException? lastFailure;

    public IEnumerable<PendingRecord> Open => batches.SelectMany(b => b.Records).Concat(waiting);

    public bool IsGathering => waiting.Count > 0 && !HasFullBatch && lastFailure is null;

    private Linger.Entry Linger => field ??= new(buffer.Linger, TakeTurn);

    private bool HasInFlight => batches.Exists(batch => batch.InFlight);

    private bool HasFullBatch =>
        waitingBytes >= batchBytes || waiting.Count >= options.BatchRecords;

    public void Add(PendingRecord record)
    {
        var wasFull = HasFullBatch;
        waiting.Enqueue(record);
        waitingBytes += record.Size;
        if (!running)
        {
            running = true;
            cluster.Loop.Start(Run);
        }
        else if (waiting.Count == 1 || wasFull != HasFullBatch)
        {
            changed.Pulse();
        }
    }

    public void FailWhere(Func<PendingRecord, bool> due, Func<MqException?, MqException> failure)
    {
        if (!running)
        {
            return;
        }

        foreach (var batch in batches.Where(b => !b.Reported && due(b.Records[0])))
        {
            Report(batch, failure(lastFailure));
        }

        SendException? unsent = null;
        while (waiting.TryPeek(out var record) && due(record))
        {
            waitingBytes -= record.Size;
            buffer.Fail(waiting.Dequeue(), unsent ??= new($"{partition}", failure(lastFailure)));
        }
    }

    private async Task Run()
    {
        while (ReportAnswered())
        {
            try
            {
                var (id, leader) = await cluster.Leader(partition, Lane.Produce);
                if (id != topicId)
                {
                    topicId = id;
                    Renumber();
                }

                if ((next ??= await TryBeginSequence()) is null)
                {
                    continue;
                }

                await Pipeline(leader);
                var failure = batches.FirstOrDefault()?.Failure;

                // Those behind the first are sent again, whatever they were told.
                batches.ForEach(batch => batch.Failure = null);
                if (failure is not null)
                {
                    await Recover(batches[0], failure);
                }
            }
            catch (MqException e) when (e.Retriable || e.Code == Code.Internal)
            {
                await Pause(e);
            }
            catch (MqException e)
            {
                FailWhere(_ => true, _ => e);
            }
        }

        running = false;
    }

    /// <summary>Returns null after a pause if the request for a producer ID should be repeated.</summary>
    private async Task<Sequence?> TryBeginSequence()
    {
        try
        {
            return await buffer.BeginSequence(partition);
        }
        catch (MqException e)
            when (e is { Kind: ErrorKind.Refused, Code: not (Code.NotAllowed or Code.Unauthenticated) })
        {
            await Pause(e);
            return null;
        }
    }

    /// <summary>Gives results in the order of the batches; false if no work is left.</summary>
    private bool ReportAnswered()
    {
        while (batches is [{ InFlight: false } first, ..]
            && (first.Answer is not null || first.Reported))
        {
            Report(first, null);
            batches.RemoveAt(0);
        }

        buffer.AdmitBlocked();
        return batches.Count + waiting.Count > 0;
    }

    /// <summary>Keeps the window full, until something fails and nothing is in flight.</summary>
    private async Task Pipeline(Connection leader)
    {
        batchBytes = Math.Min(batchBytes, leader.Hello.Limits.BatchBytesMax);
        connection = leader;
        while (ReportAnswered())
        {
            // Add can pulse while a batch is being built, and SendOldest may choose this partition.
            var woken = changed.Next();
            var lingering = SendDue() && batches.Count == 0;
            if (!lingering && !HasInFlight)
            {
                break;
            }

            buffer.Linger.SendOldest();
            buffer.LingerTimer.Update();
            await woken;
        }

        connection = null;
        Linger.StopWaiting();
        Linger.SetBusy(false);
        buffer.Linger.SendOldest();
        buffer.LingerTimer.Update();
    }

    private void TakeTurn()
    {
        SendDue();

        // With a request in flight, Pipeline has nothing to do until the response wakes it.
        if (!HasInFlight)
        {
            changed.Pulse();
        }
    }

    /// <summary>Sends the batches that are due, and returns whether one is lingering.</summary>
    private bool SendDue()
    {
        Linger.StopWaiting();
        Linger.SetBusy(HasInFlight);
        if (connection is not { IsOpen: true } leader || batches.Any(b => b.Failure is not null))
        {
            return false;
        }

        var limits = leader.Hello.Limits;
        var window =
            lastFailure is null ? Math.Min(InFlightMax, limits.ProducerBatchesInFlightMax) : 1;
        var lingering = Gather(window, Math.Min(options.BatchRecords, limits.BatchRecordsMax));
        foreach (var batch in batches.Take(window))
        {
            if (batch is { InFlight: false, Answer: null, Reported: false })
            {
                _ = Transmit(batch, leader);
            }
        }

        return lingering;
    }

    /// <summary>Makes the batches that are due, and returns whether one is lingering.</summary>
    private bool Gather(int window, long countMax)
    {
        while (batches.Count < window && waiting.Count > 0 && !batches.Any(b => b.MaybeStored))
        {
            var oldest = waiting.Peek();
            if (!HasFullBatch && !Linger.IsDue(oldest.SentAt, idle: batches.Count == 0))
            {
                return true;
            }

            var expected = Math.Min(waiting.Count, batchBytes / oldest.Size);
            List<PendingRecord> records = new((int)Math.Min(expected, countMax));
            var room = batchBytes - RecordBatch.HeaderBytes;
            while (records.Count < countMax
                && waiting.TryPeek(out var record)
                && (records.Count == 0 || record.Size <= room))
            {
                records.Add(waiting.Dequeue());
                room -= record.Size;
                waitingBytes -= record.Size;
            }

            batches.Add(new(records));
        }

        return false;
    }

    private async Task Transmit(PendingBatch batch, Connection leader)
    {
        if (batch.Sequence is null && next is { } free)
        {
            batch.Sequence = free;
            next = free with { First = (free.First + batch.Records.Count) & int.MaxValue };
        }

        var deadline = batch.Records[0].After(options.DeliveryTimeout);
        try
        {
            var request = new ProduceRequest
            {
                TopicId = topicId,
                Partition = partition.Index,
                LeaderEpoch = Cluster.NoEpoch,
                Acks = Acks.Durable,
                TimeoutMs = deadline.AtMost(cluster.Options.RequestTimeout).Milliseconds,
            };

            var built = Build(batch);
            var (size, limit) = (built.Count, leader.Hello.Limits.BatchBytesMax);
            if (size > limit + ScheduleRoomBytes)
            {
                // The broker would end the connection, which other partitions share.
                throw new MqException(Code.BatchTooLarge, $"{size} bytes exceeds the broker's batch limit of {limit}");
            }

            batch.InFlight = true;
            Linger.SetBusy(true);
            batch.Attempts++;
            batch.Answer = await leader.Call<ProduceResponse>(
                request.Write, request.TimeoutMs, pooledTail: built);
            lastFailure = null;
            backoff.Reset();
            buffer.Outages.Ended(partition);
        }
        catch (MqException e) when (e.Code == Code.DuplicateSequence)
        {
            batch.Answer = OldDuplicate;
        }
        catch (MqException e)
        {
            batch.Failure = e;
            batch.MaybeStored |= e.Kind != ErrorKind.Refused || Unsure.Contains(e.Code);
        }
        catch (MalformedException e)
        {
            batch.Failure = new(Code.BatchTooLarge, e.Message);
        }

        batch.InFlight = false;
        changed.Pulse();
    }

    /// <summary>
    /// Encodes and compresses a batch. The application can continue to send while a large one is
    /// built. Its bodies stay in place, because only tasks of the loop move or free them.
    /// </summary>
    private ArraySegment<byte> Build(PendingBatch batch)
    {
        // A new array would be on the large object heap, and cause full garbage collections.
        var capacity = RecordBatch.Capacity(batch.Records);
        var array = ArrayPool<byte>.Shared.Rent(capacity);
        var size = 0;
        if (capacity < LargeBatchBytes)
        {
            Write();
        }
        else
        {
            cluster.Loop.WithoutGate(Write);
        }

        return new(array, 0, size);

        void Write() => size = RecordBatch
            .Build(batch.Records, options.Compression, batch.Sequence!.Value, array).Length;
    }

    private async Task Recover(PendingBatch first, MqException failure)
    {
        var (records, repeated) = (first.Records, lastFailure is not null);
        var divisible = first is { MaybeStored: false, Reported: false, Records.Count: > 1 };
        lastFailure = failure;
        switch (failure.Code)
        {
            case Code.UnknownTopic:
                if ((await cluster.Metadata.Refresh(partition.Topic)).Id == topicId)
                {
                    throw failure;
                }

                break;
            case Code.BatchTooLarge when divisible:
                var limit = (long)failure.Details.Limit;
                batchBytes = limit > 0 ? Math.Min(batchBytes, limit) : batchBytes / 2;
                Replace(records[..(records.Count / 2)], records[(records.Count / 2)..]);
                break;
            case Code.InvalidRequest or Code.InvalidTimestamp when divisible && first.HasAttributes:
                // Only the broker knows which of them it refuses.
                Replace(records[..(records.Count / 2)], records[(records.Count / 2)..]);
                break;
            case Code.InvalidRequest when divisible && records.Any(r => !r.HasKeyOrId):
                Sift(first, failure, record => !record.HasKeyOrId);
                break;
            case Code.InvalidTimestamp when divisible:
                var latest = records.Max(record => record.Timestamp);
                Sift(first, failure, record => record.Timestamp == latest);
                break;
            case Code.InvalidProducerEpoch:
                Report(first, failure);
                goto case Code.UnknownProducer;
            case Code.UnknownProducer:
                batches.FindAll(b => b.MaybeStored).ForEach(batch => Report(batch, failure));
                goto case Code.OutOfOrderSequence;
            case Code.OutOfOrderSequence:
                Renumber();
                await (repeated ? Pause(failure) : Task.CompletedTask);
                break;
            case Code.CorruptBatch when first.Corruptions++ < CorruptionsMax:
            case var _ when failure.Retriable:
                await Pause(failure);
                break;
            default:
                Report(first, failure);
                break;
        }
    }

    private Task Pause(MqException failure)
    {
        lastFailure = failure;
        if (backoff.IsLongest)
        {
            buffer.Outages.Retrying(partition, failure, backoff);
        }

        return cluster.Metadata.Recover(partition, failure, backoff);
    }

    private void Sift(PendingBatch first, MqException failure, Predicate<PendingRecord> blamed)
    {
        Report(new(first.Records.FindAll(blamed)) { Attempts = first.Attempts }, failure);
        Replace(first.Records.FindAll(record => !blamed(record)));
    }

    private void Replace(params List<PendingRecord>[] parts)
    {
        batches.RemoveAt(0);
        batches.InsertRange(0, parts.Where(p => p.Count > 0).Select(p => new PendingBatch(p)));
        Renumber();
    }

    /// <summary>Only when it is certain that no batch without a result is stored.</summary>
    private void Renumber()
    {
        next = null;
        batches.ForEach(batch => (batch.Sequence, batch.MaybeStored) = (null, false));
    }

    /// <summary>Tells the application the answer, if there is one, and else the failure.</summary>
    private void Report(PendingBatch batch, MqException? otherwise)
    {
        if (batch.Reported)
        {
            return;
        }

        if (batch.Answer is not { } stored)
        {
            var unsure = batch.MaybeStored || batch.InFlight;
            var failure = new SendException($"{partition}", otherwise!, batch.Attempts, unsure);
            batch.Records.ForEach(record => buffer.Fail(record, failure));
            return;
        }

        var scheduled =
            partition.Topic.StartsWith(Cluster.SchedulePrefix, StringComparison.Ordinal);
        var named =
            scheduled ? new(partition.Topic[Cluster.SchedulePrefix.Length..], 0) : partition;
        var duplicates = stored.Dropped?.Duplicates.ToDictionary(each => (int)each.Position);
        for (var i = 0; i < batch.Records.Count; i++)
        {
            var record = batch.Records[i];
            var offset = stored.BaseOffset < 0 || scheduled ? -1 : stored.BaseOffset + i;
            var time = stored.AppendTimeMs < 0 ? record.Timestamp : stored.AppendTimeMs;
            buffer.Release(record);
            var result = new SendResult(named, offset, time, stored.Durability, stored.Duplicate);
            record.Succeed(duplicates?.GetValueOrDefault(i) is { } first
                ? result with { Offset = first.Offset, Duplicate = true }
                : result with { Scheduled = scheduled });
        }
    }
}
