using PulseMQ.Leasing;

namespace PulseMQ.Tests;

/// <summary>The prefetch rule, in simulated time.</summary>
internal static class PaceTests
{
    private static readonly TimeSpan Quick = TimeSpan.FromMicroseconds(1);
    private static readonly TimeSpan Ms = TimeSpan.FromMilliseconds(1);

    public static void ADistantWorkerDrainsABurstInAFewRoundTrips() =>
        Assert.Equal([1, 1, 6, 49, 421, 3635], new Worker(1, 250 * Ms).Rounds(6, Quick));

    public static void ANearbyWorkerStartsWithoutAPrefetch() =>
        Assert.Equal([.. Enumerable.Repeat(1, 33), 237], new Worker(1, Ms).Rounds(34, Quick));

    public static void ThePrefetchFollowsTheJobTimeAndTheRoundTrip()
    {
        (int, int, int, int)[] cases =
            [(1, 1, 20, 5), (1, 250, 20, 17), (1, 250, 1000, 0), (32, 250, 1000, 0)];
        foreach (var (concurrency, roundTrip, each, prefetch) in cases)
        {
            var worker = new Worker(concurrency, roundTrip * Ms);
            worker.Rounds(3, Quick);
            worker.Rounds(50, each * Ms);
            Assert.Equal(prefetch, worker.Pace.Prefetch);
        }
    }

    public static void TheSurplusIsDeclinedOncePerHorizon()
    {
        var pace = new Pace(1) { ProgressAt = TimeSpan.Zero };
        Assert.Equal(false, pace.ShouldDecline(50 * Ms, 90 * Ms));
        Assert.Equal(true, pace.ShouldDecline(50 * Ms, 110 * Ms));
        pace.Declined(2, 110 * Ms);
        Assert.Equal(false, pace.ShouldDecline(120 * Ms, 200 * Ms));
    }

    public static void BrokersWithDeclinedJobsTakeTurns()
    {
        var pace = new Pace(1);
        pace.Declined(3, TimeSpan.Zero);
        pace.Declined(2, TimeSpan.Zero);
        pace.Declined(3, TimeSpan.Zero);
        Assert.Equal([25, 25, 0], Delays(1000));
        Assert.Equal([5, 5, 0], Delays(1020));
        Assert.Equal([25, 0, 25], Delays(1030));
        Assert.Equal([0, 0, 0], Delays(1060));

        List<int> Delays(int now) =>
            [.. Enumerable.Range(1, 3).Select(n => pace.GrantDelay((uint)n, now * Ms).Milliseconds)];
    }

    public static void ATurnWaitsForASlowBroker()
    {
        Assert.Equal(25 * Ms, NextTurn(TimeSpan.Zero));
        Assert.Equal(225 * Ms, NextTurn(200 * Ms));
        Assert.Equal(1025 * Ms, NextTurn(9000 * Ms));

        static TimeSpan NextTurn(TimeSpan took)
        {
            var pace = new Pace(1);
            pace.Declined(2, TimeSpan.Zero);
            pace.Confirmed(2, took);
            return pace.GrantDelay(1, 100_000 * Ms);
        }
    }

    public static void ThePrefetchShrinksOnASaturatedLinkAndInAStall()
    {
        var worker = new Worker(1, 250 * Ms);
        worker.Rounds(5, Quick);
        worker.Respond(10_000 * Ms);
        worker.Pace.Waiting(worker.Now, worker.Now + (300 * Ms));
        Assert.Equal(16, worker.Pace.Prefetch);
        worker.Pace.Waiting(worker.Now, worker.Now + (400 * Ms));
        Assert.Equal(0, worker.Pace.Prefetch);
    }

    public static void JobsThatArriveFarApartEarnNoPrefetch()
    {
        foreach (var roundTrip in new[] { Ms, 250 * Ms })
        {
            var worker = new Worker(1, roundTrip);
            for (var job = 0; job < 40; job++)
            {
                worker.Now += 10_000 * Ms; // a large job crosses a slow link
                Assert.Equal([1], worker.Rounds(1, Ms / 10));
            }
        }
    }

    public static void AWorkerReleasesASlowBurstThatUsedOldCredit()
    {
        var worker = new Worker(1, Ms);
        worker.Rounds(36, Ms / 10);
        var arrived = worker.Now + (60_000 * Ms);
        for (var job = 1; job <= 3; job++)
        {
            var now = arrived + (job * 50 * Ms);
            worker.Pace.Finished(0, arrived, now);
            Assert.Equal(job == 3, worker.Pace.IsHoarding(1000, arrived, now));
        }

        Assert.Equal(2, worker.Pace.Prefetch);
        Assert.Equal(false, worker.Pace.IsHoarding(2, arrived, arrived + (150 * Ms)));
    }

    private sealed class Worker(int concurrency, TimeSpan roundTrip)
    {
        public Pace Pace { get; } = new(concurrency);

        public TimeSpan Now { get; set; }

        public void Respond(TimeSpan after)
        {
            Pace.Responded(1, Now, Now + after);
            Now += after;
        }

        /// <summary>Each round waits for the jobs that the credit allows, and runs them.</summary>
        public List<int> Rounds(int count, TimeSpan each)
        {
            List<int> leased = [];
            while (leased.Count < count)
            {
                leased.Add(concurrency + Pace.Prefetch);
                Respond(roundTrip);
                var arrived = Now;
                for (var i = 0; i < leased[^1]; i++)
                {
                    Now = arrived + (((i / concurrency) + 1) * each);
                    Pace.Finished(0, arrived, Now);
                }
            }

            return leased;
        }
    }
}
