namespace PulseMQ.Producing;

/// <summary>
/// Calls the application's partitioner on the thread pool, one call at a time, so that it cannot
/// block the client's loop. Each topic has at most one request waiting.
/// </summary>
internal sealed class CustomPartitioner(Func<byte[], int, int> partitioner)
{
    private Task last = Task.CompletedTask;

    public Task<Dictionary<PendingRecord, Choice>> Choose(UnroutedRecord[] records, int partitions)
    {
        var choices = last.ContinueWith(
            _ => records.ToDictionary(
                each => each.Record, each => Call(each.Destination.Key!, partitions)),
            TaskScheduler.Default);
        last = choices;
        return choices;
    }

    private Choice Call(byte[] key, int partitions)
    {
        try
        {
            return new(partitioner(key, partitions), null);
        }
        catch (Exception e)
        {
            return new(-1, e);
        }
    }

    /// <summary>A partition, or the exception that the partitioner threw.</summary>
    public sealed record Choice(int Partition, Exception? Failure);
}
