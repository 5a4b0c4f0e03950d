using System.Globalization;
using System.Text;

namespace PulseMQ;

public sealed partial class Admin
{
    /// <inheritdoc/>
    public Task<JobStatus> FindJobAsync(
        string group, Partition partition, long offset, CancellationToken cancel = default) =>
        cluster.Loop.Run(() => FindJob(group, partition, offset, [], cancel), cancel);

    /// <inheritdoc/>
    public Task<JobStatus> FindJobAsync(
        string group, string topic, string id, CancellationToken cancel = default)
    {
        ArgumentException.ThrowIfNullOrEmpty(id);
        var bytes = Encoding.UTF8.GetBytes(id);
        return cluster.Loop.Run(async () =>
        {
            var all = await GetPartitionsAsync(topic, cancel);
            return await FindJob(group, all[Murmur2.Partition(bytes, all.Length)], 0, bytes, cancel);
        }, cancel);
    }

    /// <inheritdoc/>
    public Task<bool> DiscardDeadLetterAsync(
        Partition partition, long offset, CancellationToken cancel = default) =>
        cluster.Loop.Run(
            () => Mark(partition, offset, DeadLetterState.Discarded, false, null, cancel), cancel);

    /// <inheritdoc/>
    public Task<bool> ReplayDeadLetterAsync(
        Partition partition, long offset, bool again = false, CancellationToken cancel = default) =>
        cluster.Loop.Run(() => Replay(partition, offset, again, cancel), cancel);

    private async Task<JobStatus> FindJob(
        string group, Partition next, long offset, byte[] id, CancellationToken cancel)
    {
        ReadOnlyMemory<byte> cursor = default;
        while (true)
        {
            var response = await CallLeader<FindJobResponse>(next, topicId => new FindJobRequest
            {
                Group = group,
                TopicId = topicId,
                Partition = next.Index,
                Offset = offset,
                Id = id,
                Cursor = cursor,
                LeaseOnly = false,
            }.Write, cancel);
            if (response.NextTopic == "")
            {
                return response.Job;
            }

            (next, cursor) = (new(response.NextTopic, (int)response.NextPartition), response.Cursor);
        }
    }

    private async Task<bool> Replay(
        Partition partition, long offset, bool again, CancellationToken cancel)
    {
        var record = await ReplayOf(await Read(partition, offset, cancel), cancel);
        var (deadline, backoff) = (Deadline.After(cluster.Options.RequestTimeout), Backoff.Retry());
        while (true)
        {
            var (tx, sent) = (new Transaction(cluster, 0, cancel), false);
            try
            {
                await tx.Run(async _ =>
                {
                    var name = await tx.BeginNow();
                    sent = await Mark(
                        partition, offset, DeadLetterState.Replayed, again, name, cancel);
                    await (sent ? tx.SendAsync(record) : Task.CompletedTask);
                });
                return sent;
            }
            catch (MqException e) when (!deadline.Passed && Transaction.IsRetired(
                e is MqTransactionAbortedException { InnerException: MqException cause } ? cause : e))
            {
                // A failover or a lost connection aborts the transaction, along with its mark.
                await Task.Delay(backoff.Next(e), cancel);
            }
        }
    }

    private async Task<bool> Mark(
        Partition partition,
        long offset,
        DeadLetterState state,
        bool again,
        TransactionRef? transaction,
        CancellationToken cancel)
    {
        var response = await CallLeader<MarkDeadLettersResponse>(
            partition,
            topicId => new MarkDeadLettersRequest
            {
                TopicId = topicId,
                Partition = partition.Index,
                Ranges = [new() { BaseOffset = offset, NextOffset = offset + 1, State = state }],
                Again = again,
                Transaction = transaction,
            }.Write,
            cancel);
        return response.Marked.Count > 0;
    }

    private async Task<ConsumerRecord> Read(
        Partition partition, long offset, CancellationToken cancel)
    {
        if (offset >= await GetOffsetAsync(partition, Position.Earliest, cancel)
            && offset < await GetOffsetAsync(partition, Position.Latest, cancel))
        {
            await using var consumer = new Consumer(cluster, new());
            await consumer.AssignAsync(partition, Position.At(offset), cancel);
            if (await consumer.PollAsync(1, cluster.Options.RequestTimeout, cancel) is not [var read])
            {
                throw new MqException(ErrorKind.Timeout, $"timed out reading {partition}");
            }

            if (read.Offset == offset)
            {
                return read;
            }
        }

        throw new MqException(Code.OffsetOutOfRange, $"there is no message {partition}@{offset}");
    }

    /// <summary>Returns the message that replays a dead letter.</summary>
    private async Task<ProducerRecord> ReplayOf(ConsumerRecord letter, CancellationToken cancel)
    {
        if (letter.Header("mq-topic") is not { Length: > 0 } topic
            || letter.Header("mq-group") is not { Length: > 0 } group
            || Number("mq-partition") is not { } partition
            || Number("mq-timestamp") is not { } timestamp)
        {
            throw new MqException(Code.InvalidRequest, $"{letter} has no valid dead-letter headers");
        }

        // Anyone who may write to the dead-letter topic can make a message name any topic.
        var origin = await DescribeTopicAsync(topic, cancel);
        if (origin.Settings.GetValueOrDefault(DeadLetterTopic) != letter.Partition.Topic
            && (await GetQueueConfigAsync(group, cancel)).GetValueOrDefault(DeadLetterTopic)
                != letter.Partition.Topic)
        {
            throw new MqException(
                Code.InvalidRequest,
                $"{letter} came from topic '{topic}', which does not use this dead-letter topic");
        }

        var queue = DescribeQueueAsync(group, cancel);
        if (await Tolerate(Code.NotAllowed, queue)
            && !(await queue).Any(each => each.Partition.Topic == topic)
            && !(await GetGroupOffsetsAsync(group, cancel)).Any(each => each.Partition.Topic == topic))
        {
            throw new MqException(
                Code.UnknownGroup,
                $"group '{group}' no longer consumes topic '{topic}': start its workers first");
        }

        return new(topic, letter.Value)
        {
            Key = letter.Key,
            Partition = partition < origin.Partitions ? (int)partition : null,
            Timestamp = timestamp,
            Headers =
                [.. letter.Headers.Where(h => !h.Name.StartsWith("mq-", StringComparison.Ordinal))],
            Id = letter.Header("mq-id") is { } id && Encoding.UTF8.GetByteCount(id) <= 255 ? id : null,
            Priority = (int)Math.Min(Number("mq-priority") ?? 0, 3),
            ReplayGroup = group,
        };

        long? Number(string name) =>
            long.TryParse(letter.Header(name), NumberStyles.None, null, out var n) ? n : null;
    }

    /// <summary>Sends a request that needs the topic's ID to a leader, with retries.</summary>
    private Task<T> CallLeader<T>(
        Partition partition, Func<Guid, Action<Writer>> request, CancellationToken cancel)
        where T : IMessage<T>
    {
        return AtLeader(partition, async () =>
        {
            var (topicId, leader) = await cluster.Leader(partition, Lane.Produce);
            return await leader.Call<T>(request(topicId));
        }, cancel);
    }
}
