using PulseMQ.Consuming;

namespace PulseMQ.Tests;

internal static class OpenSetTests
{
    public static void ItAgreesWithASetOfOffsets()
    {
        const int Offsets = 60;
        var (random, set, model) = (new Random(1), new OpenSet(), new SortedSet<long>());
        for (var step = 0; step < 20_000; step++)
        {
            long from = random.Next(Offsets);
            var next = from + random.Next(6);
            if (random.Next(3) == 0)
            {
                Assert.Equal(model.RemoveWhere(n => n >= from && n < next) > 0, set.Remove(from, next));
            }
            else if (model.Add(from))
            {
                set.Add(new(new(from), from + 1, (int)from / 20, default));
            }

            var listed = set.Ranges.SelectMany(
                range => Enumerable.Range((int)range.Start.Offset, (int)(range.Next - range.Start.Offset)));
            Assert.True(model.SequenceEqual(listed.Select(n => (long)n)), $"the sets differ at step {step}");
            Assert.True(set.Ranges.All(range => range.Start.Offset < range.Next), "expected no empty range");
            Assert.True(set.Find(from)?.Epoch == (model.Contains(from) ? from / 20 : null), "wrong epoch");
            Assert.True(set.HasBelow(from) == model.Any(n => n < from), "wrong HasBelow");
            Assert.True(set.HasFrom(from) == model.Any(n => n >= from), "wrong HasFrom");
            Assert.True(set.FirstFrom(from)?.Offset == model.Cast<long?>().FirstOrDefault(n => n >= from), "wrong FirstFrom");
        }
    }

    // Shifting the list for each ack would move terabytes, and exceed the runner's timeout.
    public static Task AcksInOrderTakeLinearTimeWithGaps() => Task.Run(() =>
    {
        const int End = 2_000_000;
        var set = new OpenSet();
        for (var offset = 0; offset < End; offset += 2)
        {
            set.Add(new(new(offset), offset + 1, 0, default));
        }

        for (var offset = 0; offset < End; offset += 2)
        {
            Assert.True(set.Remove(offset, offset + 1), "expected an open record");
        }

        Assert.True(set.IsEmpty, "expected no open record");
    });

    public static void AcksInOrderAllocateNothing()
    {
        var set = new OpenSet();
        AddAndRemove(0);
        var before = GC.GetAllocatedBytesForCurrentThread();
        for (var offset = 2; offset < 1000; offset += 2)
        {
            AddAndRemove(offset);
        }

        Assert.Equal(0, GC.GetAllocatedBytesForCurrentThread() - before, "allocated bytes:");

        void AddAndRemove(long offset)
        {
            set.Add(new(new(offset), offset + 2, 0, default));
            set.Remove(offset, offset + 1);
            set.Remove(offset + 1, offset + 2);
        }
    }
}
