"""The README's programs and the examples run, with the package that is installed."""

import subprocess
import sys
from pathlib import Path

import pulsemq
from pulsemq.testing import Broker

FOLDER = Path(__file__).parents[1]


def run(*arguments: str) -> str:
    command = [sys.executable, *arguments]
    done = subprocess.run(command, cwd=FOLDER, capture_output=True, text=True, timeout=120)
    assert (done.stderr, done.returncode) == ("", 0)
    return done.stdout


def test_readme(broker: Broker) -> None:
    text = (FOLDER / "README.md").read_text().replace("localhost:9090", broker.address)
    printed = [run("-c", block.split("```")[0]) for block in text.split("```python\n")[1:]]
    assert printed == [
        "sent to anna\n",
        "shipped b'two chairs'\n",
        "[b'3.5', b'4.0']\n",
        "booked b'12.50'\n",
        "[b'/home']\n",
        "[b'home', b'cart', b'pay']\n",
        "b'invoice for two chairs'\n",
    ]


def test_shop(broker: Broker) -> None:
    assert run("examples/shop.py", broker.address).splitlines() == [
        "billed anna for two chairs",
        "billed bert for a table",
        "mailed anna in attempt 2",
        "replayed the email to bert",
        "mailed bert in attempt 1",
    ]


def test_package_is_typed_and_plain() -> None:
    files = list(Path(pulsemq.__file__).parent.rglob("*.*"))
    assert {file.suffix for file in files} - {".pyc"} == {".py", ".typed"}
