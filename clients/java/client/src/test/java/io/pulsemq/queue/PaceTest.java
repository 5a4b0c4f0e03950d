package io.pulsemq.queue;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

/** The prefetch rule, in simulated time. */
class PaceTest {
  private static final long QUICK = 1000;
  private static final long MS = 1_000_000;

  private static final class Worker {
    final Pace pace;
    final int concurrency;
    final long roundTrip;
    long now;

    Worker(int concurrency, long roundTrip) {
      this.concurrency = concurrency;
      this.roundTrip = roundTrip;
      pace = new Pace(concurrency);
    }

    void respond(long after) {
      pace.responded(1, now, now + after);
      now += after;
    }

    /** In each round, waits a round trip for the jobs that the credit allows, and runs them. */
    List<Integer> rounds(int count, long each) {
      List<Integer> leased = new ArrayList<>();
      while (leased.size() < count) {
        int jobs = concurrency + pace.prefetch();
        respond(roundTrip);
        long arrived = now;
        for (int i = 0; i < jobs; i++) {
          now = arrived + (i / concurrency + 1) * each;
          pace.finished(0, arrived, now);
        }
        leased.add(jobs);
      }
      return leased;
    }
  }

  @Test
  void aDistantWorkerDrainsABurstInAFewRoundTrips() {
    assertEquals(List.of(1, 1, 6, 49, 421, 3635), new Worker(1, 250 * MS).rounds(6, QUICK));
  }

  @Test
  void aNearbyWorkerStartsWithoutAPrefetch() {
    var worker = new Worker(1, MS);
    assertEquals(Collections.nCopies(33, 1), worker.rounds(33, QUICK));
    assertEquals(List.of(237), worker.rounds(1, QUICK));
  }

  @Test
  void thePrefetchFollowsTheJobTimeAndTheRoundTrip() {
    assertEquals(5, prefetchAfterSlowingDown(new Worker(1, MS), 20 * MS));
    assertEquals(17, prefetchAfterSlowingDown(new Worker(1, 250 * MS), 20 * MS));
    assertEquals(0, prefetchAfterSlowingDown(new Worker(1, 250 * MS), 1000 * MS));
    assertEquals(0, prefetchAfterSlowingDown(new Worker(32, 250 * MS), 1000 * MS));
  }

  @Test
  void thePrefetchShrinksOnASaturatedLinkAndInAStall() {
    var worker = new Worker(1, 250 * MS);
    worker.rounds(5, QUICK);
    worker.respond(10_000 * MS);
    worker.pace.waiting(worker.now, worker.now + 300 * MS);
    assertEquals(16, worker.pace.prefetch());
    worker.pace.waiting(worker.now, worker.now + 400 * MS);
    assertEquals(0, worker.pace.prefetch());
  }

  @Test
  void jobsThatArriveFarApartEarnNoPrefetch() {
    for (long roundTrip : List.of(MS, 250 * MS)) {
      var worker = new Worker(1, roundTrip);
      for (int job = 0; job < 40; job++) {
        worker.now += 10_000 * MS; // A large job crosses a slow link.
        assertEquals(List.of(1), worker.rounds(1, MS / 10));
      }
    }
  }

  @Test
  void aWorkerReleasesASlowBurstThatUsedOldCredit() {
    var worker = new Worker(1, MS);
    worker.rounds(36, MS / 10);
    long arrived = worker.now + 60_000 * MS;
    for (int job = 1; job <= 3; job++) {
      long now = arrived + job * 50 * MS;
      worker.pace.finished(0, arrived, now);
      assertEquals(job == 3, worker.pace.isHoarding(1000, arrived, now));
    }
    assertEquals(2, worker.pace.prefetch());
    assertFalse(worker.pace.isHoarding(2, arrived, arrived + 150 * MS));
  }

  @Test
  void theSurplusIsDeclinedOncePerHorizon() {
    var pace = new Pace(1);
    pace.started(0);
    assertFalse(pace.shouldDecline(50 * MS, 90 * MS));
    assertTrue(pace.shouldDecline(50 * MS, 110 * MS));
    pace.declined(2, 110 * MS);
    assertFalse(pace.shouldDecline(120 * MS, 200 * MS));
  }

  @Test
  void brokersWithDeclinedJobsTakeTurns() {
    var pace = new Pace(1);
    List.of(3, 2, 3).forEach(node -> pace.declined(node, 0));
    List<List<Integer>> turns =
        Stream.of(1000, 1020, 1030, 1060)
            .map(ms -> Stream.of(1, 2, 3).filter(node -> pace.mayGrant(node, ms * MS)).toList())
            .toList();
    assertEquals(List.of(List.of(3), List.of(3), List.of(2), List.of(1, 2, 3)), turns);
  }

  @Test
  void aTurnWaitsForASlowBroker() {
    assertNextTurn(0, 25);
    assertNextTurn(200, 225);
    assertNextTurn(9000, 1025);
  }

  private static void assertNextTurn(long tookMs, long lengthMs) {
    var pace = new Pace(1);
    pace.declined(2, 0);
    pace.confirmed(2, tookMs * MS);
    long next = 100_000 * MS;
    assertTrue(pace.mayGrant(2, next));
    assertFalse(pace.mayGrant(1, next + (lengthMs - 1) * MS));
    assertTrue(pace.mayGrant(1, next + lengthMs * MS));
  }

  private static int prefetchAfterSlowingDown(Worker worker, long each) {
    worker.rounds(3, QUICK);
    worker.rounds(50, each);
    return worker.pace.prefetch();
  }
}
