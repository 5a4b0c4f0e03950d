using System.Runtime.InteropServices;

namespace PulseMQ.Consuming;

/// <summary>
/// Consecutive records from Start up to Next, with one leader epoch. In manual mode, they must be
/// acked before Due.
/// </summary>
internal readonly record struct OpenRange(Place Start, long Next, int Epoch, Deadline Due)
{
    /// <summary>Returns the part that starts at an offset inside the range.</summary>
    public OpenRange From(long offset) =>
        offset > Start.Offset ? this with { Start = new(offset, Epoch) } : this;
}

/// <summary>
/// A partition's records that were delivered and are not finished. The ranges are sorted, not empty,
/// and don't overlap. Adding and removing records in order allocates nothing.
/// </summary>
internal sealed class OpenSet
{
    private readonly List<OpenRange> ranges = [];

    // The ranges before this index were removed. Add reclaims them, so acks in order move nothing.
    private int removed;

    public IEnumerable<OpenRange> Ranges => ranges.Skip(removed);

    /// <summary>The number of ranges.</summary>
    public int Count => ranges.Count - removed;

    public bool IsEmpty => Count == 0;

    /// <summary>The range with the lowest offsets. The set must not be empty.</summary>
    public OpenRange First => ranges[removed];

    public bool HasBelow(long offset) => !IsEmpty && First.Start.Offset < offset;

    public bool HasFrom(long offset) => !IsEmpty && ranges[^1].Next > offset;

    /// <summary>Returns a range with only the record at an offset, or null if it is not open.</summary>
    public OpenRange? Find(long offset)
    {
        var i = Search(offset);
        return i < ranges.Count && ranges[i].Start.Offset <= offset
            ? ranges[i].From(offset) with { Next = offset + 1 }
            : null;
    }

    /// <summary>Returns the position of the first record at or after an offset, if there is one.</summary>
    public Place? FirstFrom(long offset) => HasFrom(offset) ? ranges[Search(offset)].From(offset).Start : null;

    /// <summary>
    /// Returns where records with one leader epoch stop matching the set, or else their end. After a
    /// truncation, the set has other records at the same offsets.
    /// </summary>
    public long MatchingEnd(long from, long next, int epoch)
    {
        for (var i = Search(from); i < ranges.Count && ranges[i].Start.Offset < next; i++)
        {
            if (ranges[i].Epoch != epoch && ranges[i].Epoch != Cluster.NoEpoch)
            {
                return Math.Max(from, ranges[i].Start.Offset);
            }
        }

        return next;
    }

    /// <summary>Adds records that the set doesn't have.</summary>
    public void Add(OpenRange range)
    {
        if (removed >= Count)
        {
            ranges.RemoveRange(0, removed);
            removed = 0;
        }

        var i = HasFrom(range.Start.Offset) ? Search(range.Start.Offset) : ranges.Count;
        if (i > removed
            && ranges[i - 1] is var before
            && (before.Next, before.Epoch, before.Due) == (range.Start.Offset, range.Epoch, range.Due))
        {
            ranges[i - 1] = before with { Next = range.Next };
        }
        else
        {
            ranges.Insert(i, range);
        }
    }

    /// <summary>Removes the records from one offset up to another, and returns whether there were any.</summary>
    public bool Remove(long from, long next = long.MaxValue)
    {
        var first = Search(from);
        var end = first;
        while (end < ranges.Count && ranges[end].Start.Offset < next)
        {
            end++;
        }

        if (first == end || from >= next)
        {
            return false;
        }

        var (head, tail) = (ranges[first], ranges[end - 1]);
        if (next < tail.Next)
        {
            ranges[--end] = tail.From(next);
        }

        if (first == removed && head.Start.Offset >= from)
        {
            removed = end;
            return true;
        }

        ranges.RemoveRange(first, end - first);
        if (head.Start.Offset < from)
        {
            ranges.Insert(first, head with { Next = from });
        }

        return true;
    }

    /// <summary>Returns the index of the first range that ends after an offset.</summary>
    private int Search(long offset)
    {
        var all = CollectionsMarshal.AsSpan(ranges);
        var (low, high) = (removed, all.Length);
        while (low < high)
        {
            var middle = (low + high) / 2;
            (low, high) = offset < all[middle].Next ? (low, middle) : (middle + 1, high);
        }

        return low;
    }
}
