"""The test broker's controls, and the search for its binary."""

import platform
import subprocess
import sys
from pathlib import Path

import pytest

import pulsemq.sync
from pulsemq._test_process import find_program
from pulsemq.testing import Broker
from pulsemq.worker import Worker


def test_readme_example(tmp_path: Path) -> None:
    readme = (Path(__file__).parents[1] / "README.md").read_text()
    (tmp_path / "test_emails.py").write_text(readme.split("```py\n")[1].split("```")[0])
    subprocess.run([sys.executable, "-m", "pytest", "--strict-markers"], cwd=tmp_path, check=True)


@pytest.mark.mq_broker("partitions.default-count=3", nodes=3, topics=["receipts"])
def test_cluster_survives_a_restart(mq_broker: Broker, mq_client: pulsemq.sync.Client) -> None:
    mq_client.admin.create_topic("jobs", replicas=3)
    assert mq_client.admin.topics()["receipts"] == 3
    for partition in range(3):
        mq_client.producer().send("jobs", "job", partition=partition)
    mq_broker.restart()
    assert len(mq_broker.messages("jobs")) == 3
    done: list[object] = []
    with Worker(mq_client, "workers", "jobs", handler=done.append):
        mq_broker.wait_until_idle("workers", 120)
        assert len(done) == 3


def test_unfinished_jobs_are_not_idle(mq_broker: Broker, mq_client: pulsemq.sync.Client) -> None:
    mq_client.admin.create_queue("jobs")
    with pytest.raises(TimeoutError, match="misspelled"):
        mq_broker.wait_until_idle("misspelled", 0)
    mq_client.producer().send("jobs", "job")
    with pytest.raises(TimeoutError, match="1 ready, 0 running"):
        mq_broker.wait_until_idle("jobs", 0)
    with mq_client.queue_consumer("jobs", "jobs") as worker:
        job = worker.poll()
        assert job
        with pytest.raises(TimeoutError, match="0 ready, 1 running"):
            mq_broker.wait_until_idle("jobs", 0)
        job.reject("invalid")
        mq_broker.wait_until_idle("jobs")
    assert [m.value for m in mq_broker.messages("jobs.dead")] == [b"job"]


@pytest.mark.mq_broker(topics=["events"])
def test_messages_are_complete(mq_broker: Broker, mq_client: pulsemq.sync.Client) -> None:
    assert mq_broker.messages("events") == []
    producer, values = mq_client.producer(), [None, b"", b"\xff" * 70_000, *["é".encode()] * 1000]
    for value in values:
        producer.submit("events", value, key=b"\xfe", headers={"kind": "test"})
    producer.flush()
    consumer = mq_client.consumer("events")
    assert mq_broker.messages("events") == [next(consumer) for _ in values]
    with pytest.raises(RuntimeError, match="absent"):
        mq_broker.messages("absent")


def test_search_for_the_binary(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("PULSEMQ_BIN")
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(FileNotFoundError, match=r"pulsemq-client\[test\]"):
        Broker()
    monkeypatch.setattr(platform, "system", lambda: "Windows")
    with pytest.raises(FileNotFoundError, match=r"for Windows.*WSL"):
        Broker()
    (tmp_path / "pulsemq").touch(0o700)
    assert find_program() == str(tmp_path / "pulsemq")
    (tmp_path / "pulsemq_test_broker").mkdir()
    (tmp_path / "pulsemq_test_broker/__init__.py").touch()
    monkeypatch.syspath_prepend(tmp_path)
    assert find_program() == str(tmp_path / "pulsemq_test_broker/pulsemq")
    monkeypatch.setenv("PULSEMQ_BIN", "chosen")
    assert find_program() == "chosen"
