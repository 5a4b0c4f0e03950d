namespace PulseMQ.Conformance;

/// <summary>The response to "poll" and "take". It keeps no reference to the messages.</summary>
internal sealed class Summary
{
    private readonly List<(int Partition, long First, int Count)> runs = [];
    private long bytes;

    public void Add(ConsumerRecord record)
    {
        bytes += record.Value?.Length ?? 0;
        if (runs is [.., var (partition, first, count)]
            && partition == record.Partition.Number
            && first + count == record.Offset)
        {
            runs[^1] = (partition, first, count + 1);
        }
        else
        {
            runs.Add((record.Partition.Number, record.Offset, 1));
        }
    }

    public override string ToString() =>
        $"count={runs.Sum(run => run.Count)} bytes={bytes} runs="
        + string.Join(',', runs.Select(run => $"{run.Partition}:{run.First}:{run.Count}"));
}
