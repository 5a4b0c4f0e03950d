namespace PulseMQ.Consuming;

/// <summary>Keeps a cursor supplied: "Reading" in docs/protocol/behaviour.md.</summary>
internal sealed class PartitionReader(Cluster cluster, Fetcher fetcher, Cursor cursor)
{
    private const int ChecksumRetries = 3;

    private readonly Partition partition = cursor.Partition;

    public async Task Run()
    {
        while (cursor.IsReading && !cursor.Paused)
        {
            if (!cursor.ResumeAt.Passed)
            {
                await Task.Delay(cursor.ResumeAt.Timeout);
                continue;
            }

            try
            {
                await Read();
            }
            catch (MalformedException e)
            {
                if (cursor.ChecksumFailures++ == ChecksumRetries)
                {
                    Stop(new(Code.CorruptBatch, e.Message));
                }
            }
            catch (MqException) when (!cursor.IsReading)
            {
                break;
            }
            catch (MqException e) when (cluster.Retries(e))
            {
                cluster.WarnOfStorageError(partition, e);
                fetcher.Outages.Retrying(partition, e, cursor.Backoff);
                await cluster.Metadata.Recover(partition, e, cursor.Backoff);
            }
            catch (MqException e)
            {
                Stop(e);
            }
        }

        cursor.HasReader = false;
    }

    /// <summary>After a temporary error, the poll that reports it starts the next reader.</summary>
    private void Stop(MqException failure)
    {
        if (fetcher.Outages.Stopped(partition, failure) || !failure.Temporary)
        {
            fetcher.Tell(cursor, failure);
        }

        cursor.ResumeAt = Deadline.After(fetcher.Outages.NextPause(partition, failure));
    }

    private async Task Read()
    {
        var (topicId, leader) = await cluster.Leader(partition, Lane.Consume);
        cursor.TopicId = cursor.TopicId == Guid.Empty ? topicId : cursor.TopicId;
        try
        {
            if (cursor.Received.Offset < 0)
            {
                cursor.Floor = await cluster.Offset(partition, Position.Earliest);
                cursor.Received = new(cursor.Floor);
            }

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
                await Task.Delay(cursor.Backoff.Next(failure));
                break;
            case Code.OffsetOutOfRange when fetcher.Options.Reset is { } reset:
                fetcher.Tell(cursor, failure, new(await cluster.Offset(partition, reset)));
                break;
            case Code.LogTruncated when cursor.Given.Offset <= end:
                fetcher.DropReadAhead(cursor);
                (cursor.Floor, cursor.Received) = (cursor.Given.Offset, new(cursor.Given.Offset));
                await Task.Delay(cursor.Backoff.Next(failure));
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
