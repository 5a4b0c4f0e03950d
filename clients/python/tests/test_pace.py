"""The prefetch rule, in simulated time."""

import pytest

from pulsemq._pace import Pace

QUICK = 1e-6


class Worker:
    def __init__(self, concurrency: int, round_trip: float) -> None:
        self.pace, self.now = Pace(concurrency), 0.0
        self.concurrency, self.round_trip = concurrency, round_trip

    def respond(self, after: float) -> None:
        self.pace.responded(1, self.now, self.now + after)
        self.now += after

    def rounds(self, count: int, each: float) -> list[int]:
        """In each round, wait a round trip for the jobs that the credit allows, and run them."""
        leased = []
        for _ in range(count):
            leased.append(self.concurrency + self.pace.prefetch())
            self.respond(self.round_trip)
            arrived = self.now
            for i in range(leased[-1]):
                self.now = arrived + (i // self.concurrency + 1) * each
                self.pace.finished(1, 0, arrived, self.now)
        return leased


def test_distant_worker_drains_a_burst_in_a_few_round_trips() -> None:
    assert Worker(1, 0.25).rounds(6, QUICK) == [1, 1, 6, 49, 421, 3635]


def test_nearby_worker_starts_without_a_prefetch() -> None:
    assert Worker(1, 0.001).rounds(34, QUICK) == [1] * 33 + [237]


@pytest.mark.parametrize(
    ("concurrency", "round_trip", "each", "prefetch"),
    [(1, 0.001, 0.02, 5), (1, 0.25, 0.02, 17), (1, 0.25, 1, 0), (32, 0.25, 1, 0)],
)
def test_prefetch_follows_the_job_time_and_the_round_trip(
    concurrency: int, round_trip: float, each: float, prefetch: int
) -> None:
    worker = Worker(concurrency, round_trip)
    worker.rounds(3, QUICK)
    worker.rounds(50, each)
    assert worker.pace.prefetch() == prefetch


@pytest.mark.parametrize("round_trip", [0.001, 0.25])
def test_jobs_that_arrive_far_apart_earn_no_prefetch(round_trip: float) -> None:
    worker = Worker(1, round_trip)
    for _ in range(40):
        worker.now += 10  # a large job crosses a slow link
        assert worker.rounds(1, 0.0001) == [1]


def test_worker_releases_a_slow_burst_that_used_old_credit() -> None:
    worker = Worker(1, 0.001)
    worker.rounds(36, 0.0001)
    pace, arrived = worker.pace, worker.now + 60
    for job in range(1, 4):
        now = arrived + job * 0.05
        pace.finished(1, 0, arrived, now)
        assert pace.hoarding(1000, arrived, now) == (job == 3)
    assert pace.prefetch() == 2
    assert not pace.hoarding(2, arrived, now)


def test_prefetch_shrinks_on_a_saturated_link_and_in_a_stall() -> None:
    worker = Worker(1, 0.25)
    worker.rounds(5, QUICK)
    worker.respond(10)
    worker.pace.waiting(worker.now, worker.now + 0.3)
    assert worker.pace.prefetch() == 16
    worker.pace.waiting(worker.now, worker.now + 0.4)
    assert worker.pace.prefetch() == 0


def test_surplus_is_declined_once_per_horizon() -> None:
    pace = Pace(1)
    pace.progress_at = 0.0
    assert not pace.should_decline(0.05, 0.09)
    assert pace.should_decline(0.05, 0.11)
    pace.declined(2, 0.11)
    assert not pace.should_decline(0.12, 0.2)


def test_brokers_with_declined_jobs_take_turns() -> None:
    pace = Pace(1)
    for node in (3, 2, 3):
        pace.declined(node, 0)
    turns = [[n for n in (1, 2, 3) if pace.may_grant(n, now)] for now in (1, 1.02, 1.03, 1.06)]
    assert turns == [[3], [3], [2], [1, 2, 3]]


def test_a_turn_waits_for_a_slow_broker() -> None:
    for took, length in ((0, 0.025), (0.2, 0.225), (9, 1.025)):
        pace = Pace(1)
        pace.declined(2, 0)
        pace.confirmed(2, took)
        others = [pace.may_grant(1, 100 + after) for after in (0, length - 0.001, length + 0.001)]
        assert others == [False, False, True]
