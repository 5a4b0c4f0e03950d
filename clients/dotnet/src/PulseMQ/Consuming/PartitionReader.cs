namespace PulseMQ.Consuming;

/// <summary>Keeps a cursor supplied: "Reading" in docs/protocol/behaviour.md.</summary>
internal sealed class PartitionReader(Cluster cluster, Fetcher fetcher, Cursor cursor)
{
    private const int ChecksumRetries = 3;

    private readonly Partition partition = cursor.Partition;

    public async Task Run()
    {
        while (cursor.IsReading)
        {
            try
            {
                await Read();
            }
            catch (MalformedException e)
            {
                if (cursor.ChecksumFailures++ == ChecksumRetries)
                {
                    fetcher.Tell(cursor, new(Code.CorruptBatch, e.Message));
                }
            }
            catch (MqException e) when (e.Retriable)
            {
                if (e.Kind == ErrorKind.Connection && cursor.IsReading && !cursor.Warned)
                {
                    cursor.Warned = true;
                    cluster.Loop.Warn($"retrying the read from {partition}", e);
                }

                cluster.WarnOfStorageError(partition, e);
                await cluster.Metadata.Recover(partition, e, cursor.Backoff);
            }
            catch (MqException e)
            {
                if (cursor.IsReading)
                {
                    fetcher.Tell(cursor, e);
                }
            }
        }
    }

    private async Task Read()
    {
        if (cursor.Received.Offset < 0)
        {
            cursor.Floor = await cluster.Offset(partition, Position.Earliest);
            cursor.Received = new(cursor.Floor);
        }

        var (topicId, leader) = await cluster.Leader(partition, Lane.Consume);
        cursor.TopicId = cursor.TopicId == Guid.Empty ? topicId : cursor.TopicId;
        try
        {
            await fetcher.Transport.Read(cursor, leader);
        }
        catch (MqException e) when (!e.Retriable && cursor.IsReading)
        {
            await Recover(e);
        }
    }

    private async Task Recover(MqException failure)
    {
        var end = failure.Details.Truncation?.EndOffset;
        switch (failure.Code)
        {
            case Code.UnknownTopic or Code.InvalidPartition:
                var topic = await cluster.Metadata.Refresh(partition.Topic);
                if (topic.Id != cursor.TopicId || !topic.Has(partition.Number))
                {
                    throw failure;
                }

                await Task.Delay(cursor.Backoff.Next(failure));
                break;
            case Code.OffsetOutOfRange when cursor.Given.Offset < 0:
                fetcher.DropReadAhead(cursor);
                cursor.Floor = failure.Details.Offsets?.Earliest ?? -1;
                cursor.Received = new(cursor.Floor);
                break;
            case Code.OffsetOutOfRange when fetcher.Options.Reset is { } reset:
                fetcher.Tell(cursor, failure, new(await cluster.Offset(partition, reset)));
                break;
            case Code.LogTruncated when cursor.Given.Offset <= end:
                fetcher.Seek(partition, new(cursor.Given.Offset));
                break;
            case Code.LogTruncated when end is not null:
                fetcher.DropReadAhead(cursor);
                fetcher.Tell(cursor, failure, new(end.Value));
                break;
            case Code.CorruptRecord when fetcher.Options.SkipDamaged:
                fetcher.Tell(
                    cursor, failure, new(failure.Details.Damage?.NextOffset ?? throw failure));
                break;
            default:
                throw failure;
        }
    }
}
