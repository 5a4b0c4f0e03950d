"""Celery and Kombu against a broker that requires TLS and authentication."""

import contextlib
import hashlib
import json
import os
import signal
import ssl
import subprocess
import sys
import time
from base64 import urlsafe_b64encode
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import celery.exceptions
import celery_app
import pytest
from amqp.exceptions import ChannelError
from celery.app.task import Context
from kombu import Connection, Queue
from kombu.exceptions import OperationalError
from waiting import WAIT, eventually

import pulsemq.sync
from pulsemq.testing import Broker
from pulsemq.worker import Worker

ISSUER = "https://issuer.test"
PERMISSIONS = (["produce"], ["consume", "--as=shop--*"], ["manage"])

# The issuer's RSA key is made of two Mersenne primes, which saves a cryptography dependency.
P, Q, EXPONENT = 2**1279 - 1, 2**2203 - 1, 65537
KEY_BYTES = ((P * Q).bit_length() + 7) // 8
SHA256_DIGEST_INFO = bytes.fromhex("3031300d060960864801650304020105000420")


def base64url(data: bytes) -> str:
    return urlsafe_b64encode(data).decode().rstrip("=")


def token(subject: str, seconds: int = 3600) -> str:
    """Return a JWT that is signed with RS256."""
    claims = {"iss": ISSUER, "aud": "mq", "sub": subject, "exp": int(time.time()) + seconds}
    parts = ({"alg": "RS256", "kid": "test"}, claims)
    signed = ".".join(base64url(json.dumps(part).encode()) for part in parts)
    digest = b"\0" + SHA256_DIGEST_INFO + hashlib.sha256(signed.encode()).digest()
    padded = int.from_bytes(b"\0\1" + digest.rjust(KEY_BYTES - 2, b"\xff"))
    signature = pow(padded, pow(EXPONENT, -1, (P - 1) * (Q - 1)), P * Q)
    return f"{signed}.{base64url(signature.to_bytes(KEY_BYTES))}"


class SecureBroker(Broker):
    """Gives cert:shop and token:shop the permissions that the manual lists."""

    def __init__(self, directory: Path, pulsectl: Callable[..., str]) -> None:
        self.directory, self.ca = directory, str(directory / "ca.pem")
        pulsectl("tls", "issue", "127.0.0.1", "--dir", directory)
        for name in ("shop", "guest"):
            pulsectl("tls", "issue", name, "--client", "--dir", directory)
        modulus = base64url((P * Q).to_bytes(KEY_BYTES))
        key = {"kty": "RSA", "kid": "test", "n": modulus, "e": base64url(EXPONENT.to_bytes(3))}
        (directory / "keys").write_text(json.dumps({"keys": [key]}))
        password = os.urandom(24).hex()
        for name, text in [("admin", f"ops:{password}"), ("password", password)]:
            (directory / name).touch(0o600)
            (directory / name).write_text(text)
        super().__init__(
            f"tls.cert-file={directory}/127.0.0.1.pem",
            f"tls.key-file={directory}/127.0.0.1.key",
            f"tls.client-ca-file={self.ca}",
            f"security.admin-file={directory}/admin",
            f"oidc.issuer={ISSUER}",
            "oidc.audience=mq",
            f"oidc.keys-file={directory}/keys",
        )
        self.url = f"mqs://{self.address}/shop"
        self._pulsectl = pulsectl

    def as_admin(self, *arguments: str) -> None:
        login = (f"--brokers=mqs://{self.address}", f"--ca={self.ca}", "--user=ops")
        self._pulsectl(*login, f"--secret-file={self.directory}/password", *arguments)

    def grant(self, principal: str) -> None:
        for permission in PERMISSIONS:
            self.as_admin("grant", *permission, "shop--*", f"--to={principal}")

    def revoke(self, principal: str) -> None:
        for permission in PERMISSIONS:
            self.as_admin("revoke", *permission, "shop--*", f"--from={principal}")

    def certificate(self, name: str) -> dict[str, str]:
        stem = self.directory / name
        return {"ca_certs": self.ca, "certfile": f"{stem}.pem", "keyfile": f"{stem}.key"}


@pytest.fixture(scope="module")
def secure(
    tmp_path_factory: pytest.TempPathFactory, pulsectl: Callable[..., str]
) -> Iterator[SecureBroker]:
    with SecureBroker(tmp_path_factory.mktemp("tls"), pulsectl) as broker:
        broker.grant("cert:shop")
        broker.grant("token:shop")
        yield broker


def connect(url: str, **options: object) -> Any:
    return Connection(url, transport="pulsemq.kombu:Transport", **options)


@pytest.mark.parametrize("pool", ["prefork", "gevent"])
def test_a_worker_with_a_certificate_runs_tasks_from_a_client_with_a_token(
    secure: SecureBroker, tmp_path: Path, pool: str
) -> None:
    (tmp_path / "token").write_text(f"{token('shop')}\n")
    app = celery_app.create(secure.url)
    app.conf.broker_use_ssl = {"ca_certs": secure.ca}
    app.conf.broker_transport_options["token_file"] = str(tmp_path / "token")
    variables = {
        "TEST_BROKER_URL": secure.url,
        "TEST_DIRECTORY": str(tmp_path),
        "TEST_USE_SSL": json.dumps(secure.certificate("shop")),
    }
    options = ("-P", pool, "-c", "1", "-Q", pool, "--without-mingle")
    command = [sys.executable, "-m", "celery", "-A", "celery_app", "worker", *options]
    worker = subprocess.Popen(
        command, cwd=Path(__file__).parent, env=os.environ | variables, start_new_session=True
    )
    with app, worker:
        try:
            assert app.send_task("note", ["secure"], queue=pool).get(WAIT) == "secure"
        finally:
            os.killpg(worker.pid, signal.SIGKILL)
            with contextlib.suppress(AttributeError):  # if no result was awaited
                app.backend.result_consumer.stop()


def test_a_worker_resumes_when_its_permission_or_token_returns(
    secure: SecureBroker, tmp_path: Path
) -> None:
    log, notes = tmp_path / "log", tmp_path / "notes"
    app = celery_app.create(secure.url)
    app.conf.broker_use_ssl = secure.certificate("shop")

    def issue(seconds: int) -> None:
        (tmp_path / "next").write_text(token("night", seconds))
        (tmp_path / "next").replace(tmp_path / "token")

    @contextlib.contextmanager
    def expect_warning(text: str) -> Iterator[None]:
        before = len(log.read_text())
        yield
        eventually(lambda: text in log.read_text()[before:], f"the worker to log {text!r}")

    def expect_work(name: str, token_seconds: int = 3600) -> None:
        def finished() -> bool:
            assert worker.poll() is None, f"expected the worker to keep running: {log.read_text()}"
            issue(token_seconds)
            return name in notes.read_text().splitlines() and bool(app.control.ping(limit=1))

        app.send_task("note", [name], queue="night", ignore_result=True)
        eventually(finished, f"a task and a ping to work after the {name}")

    variables = {
        "TEST_BROKER_URL": secure.url,
        "TEST_DIRECTORY": str(tmp_path),
        "TEST_USE_SSL": json.dumps({"ca_certs": secure.ca}),
        "TEST_TOKEN_FILE": str(tmp_path / "token"),
    }
    log.touch()
    notes.touch()
    issue(3600)
    secure.grant("token:night")
    options = ("-c", "1", "-Q", "night", "--without-mingle", "--task-events", "-l", "info")
    command = [sys.executable, "-m", "celery", "-A", "celery_app", "worker", f"-f{log}", *options]
    worker = subprocess.Popen(
        command, cwd=Path(__file__).parent, env=os.environ | variables, start_new_session=True
    )
    with app, worker:
        try:
            expect_work("start")
            for restart in (False, True):
                with expect_warning("retrying topic 'shop--night'"):
                    secure.revoke("token:night")
                if restart:
                    secure.kill()
                    with expect_warning("NOT_ALLOWED"):
                        secure.start()
                secure.grant("token:night")
                expect_work("restart without permission" if restart else "revocation")

            with expect_warning("rejected the token"):
                issue(-3600)
                secure.restart()
            expect_work("restart without a token", token_seconds=6)
            with expect_warning("rejected the token"):
                issue(-3600)  # the worker reads it when its short token is about to expire
            expect_work("late token")
            assert log.read_text().count("Connected to") == 1, "expected Celery not to reconnect"
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(worker.pid, signal.SIGKILL)


@pytest.mark.parametrize("first", ["interrupted", "later"])
def test_an_rpc_caller_resumes_when_its_user_is_enabled_again(
    secure: SecureBroker, tmp_path: Path, first: str
) -> None:
    user, password = f"caller-{first}", tmp_path / "password"
    password.touch(0o600)
    password.write_text(os.urandom(24).hex())
    secure.as_admin("user", "create", user, f"--new-secret-file={password}")
    secure.grant(user)
    app = celery_app.create(secure.url)
    app.conf.update(
        broker_use_ssl={"ca_certs": secure.ca},
        broker_user=user,
        broker_password=password.read_text(),
    )

    def expect_result(result: Any) -> None:
        request = Context(reply_to=app.thread_oid, correlation_id=result.id)
        app.backend.store_result(result.id, "done", "SUCCESS", request=request)
        assert result.get(WAIT) == "done"

    def can_connect() -> bool:
        with app.connection() as connection, contextlib.suppress(OperationalError):
            return bool(connection.ensure_connection(max_retries=0))
        return False

    with app:
        interrupted = app.send_task("note", queue="unserved")
        with pytest.raises(celery.exceptions.TimeoutError):
            interrupted.get(0.01)
        try:
            secure.as_admin("user", "disable", user)
            with pytest.raises(OperationalError, match="UNAUTHENTICATED"):
                interrupted.get(WAIT)
            secure.as_admin("user", "enable", user)
            eventually(can_connect, "the broker to accept the user")
            if first == "interrupted":
                expect_result(interrupted)
            expect_result(app.send_task("note", queue="unserved"))
        finally:
            app.backend.result_consumer.stop()


@pytest.mark.parametrize("fault", ["disabled", "revoked", "rotated"])
@pytest.mark.parametrize("waiting", [True, False])
def test_an_rpc_caller_gets_the_results_that_were_sent_while_it_was_rejected(
    secure: SecureBroker, tmp_path: Path, fault: str, waiting: bool
) -> None:
    user, password = f"caller-{fault}-{waiting}", tmp_path / "password"
    password.touch(0o600)
    password.write_text(os.urandom(24).hex())
    secure.as_admin("user", "create", user, f"--new-secret-file={password}")
    secure.grant(user)
    app, worker = celery_app.create(secure.url), celery_app.create(secure.url)
    worker.conf.broker_use_ssl = secure.certificate("shop")
    app.conf.update(
        broker_use_ssl={"ca_certs": secure.ca},
        broker_user=user,
        broker_password=password.read_text(),
    )

    def finish(result: Any) -> None:
        request = Context(reply_to=app.thread_oid, correlation_id=result.id)
        worker.backend.store_result(result.id, result.id, "SUCCESS", request=request)

    def has_access() -> bool:
        with app.connection() as connection, contextlib.suppress(OperationalError, ChannelError):
            connection.ensure_connection(max_retries=0)
            return bool(Queue("unserved")(connection.default_channel).queue_declare(passive=True))
        return False

    with app, worker:
        early, late = (app.send_task("note", queue="unserved") for _ in range(2))
        if waiting:
            with pytest.raises(celery.exceptions.TimeoutError):
                early.get(0.01)  # starts the consumer
        try:
            if fault == "revoked":
                secure.revoke(user)
            elif fault == "disabled":
                secure.as_admin("user", "disable", user)
            else:
                password.write_text(os.urandom(24).hex())
                secure.as_admin("user", "rotate", user, f"--new-secret-file={password}")
            with pytest.raises((OperationalError, RuntimeError)):
                early.get(WAIT)
            finish(early)
            if fault == "revoked":
                secure.grant(user)
            elif fault == "disabled":
                secure.as_admin("user", "enable", user)
            app.conf.broker_password = password.read_text()
            eventually(has_access, "the caller's access to return")
            finish(late)
            assert (early.get(WAIT), late.get(WAIT)) == (early.id, late.id)
        finally:
            app.backend.result_consumer.stop()


def test_a_background_worker_waits_for_its_permission(secure: SecureBroker) -> None:
    url, tls = f"mqs://{secure.address}", ssl.create_default_context(cafile=secure.ca)
    name, errors, jobs = "shop--mail", list[pulsemq.Error](), list[object]()
    with pulsemq.sync.connect(url, tls=tls, token=token("shop")) as client:
        client.admin.create_topic(name, 1)
        client.producer().send(name, "v")
    with pulsemq.sync.connect(url, tls=tls, token=token("late")) as client:
        with pytest.raises(pulsemq.Refused, match="NOT_ALLOWED"):
            Worker(client, name, name, handler=jobs.append).run()
        with Worker(client, name, name, handler=jobs.append, on_error=errors.append):
            eventually(lambda: errors, "a call of on_error")
            assert (errors[0].code, jobs) == (pulsemq.Code.NOT_ALLOWED, [])
            secure.grant("token:late")
            eventually(lambda: jobs, "the job to run")


def test_a_certificate_has_only_its_own_permissions(secure: SecureBroker) -> None:
    with (
        connect(secure.url, ssl=secure.certificate("guest")) as connection,
        pytest.raises(ChannelError, match="cert:guest"),
    ):
        Queue("q")(connection.default_channel).declare()


@pytest.mark.parametrize(
    ("seconds", "error"), [(-3600, "rejected the token"), (None, "No such file.*token")]
)
def test_an_expired_or_missing_token_raises_an_error_that_celery_retries(
    secure: SecureBroker, tmp_path: Path, seconds: int | None, error: str
) -> None:
    file = tmp_path / "token"
    if seconds:
        file.write_text(token("shop", seconds))
    options = {"ssl": {"ca_certs": secure.ca}, "transport_options": {"token_file": file}}
    with connect(secure.url, **options) as connection:
        with pytest.raises(OperationalError, match=error):
            connection.ensure_connection(max_retries=0)
        file.write_text(token("shop"))
        Queue("q")(connection.default_channel).declare()


def test_a_missing_certificate_raises_an_error_that_celery_retries(
    secure: SecureBroker, tmp_path: Path
) -> None:
    tls = {"ca_certs": secure.ca, "certfile": str(tmp_path / "shop.pem")}
    with (
        connect(secure.url, ssl=tls) as connection,
        pytest.raises(OperationalError, match=r"certificate .*shop\.pem"),
    ):
        connection.ensure_connection(max_retries=0)


@pytest.mark.parametrize("method", ["certificate", "token"])
def test_a_reconnect_uses_the_current_files(
    secure: SecureBroker, tmp_path: Path, method: str
) -> None:
    def install(name: str) -> None:
        (tmp_path / "token").write_text(token(name))
        for suffix in ("pem", "key"):
            (tmp_path / suffix).write_bytes((secure.directory / f"{name}.{suffix}").read_bytes())

    tls, options = {"ca_certs": secure.ca}, {}
    if method == "token":
        options["token_file"] = str(tmp_path / "token")
    else:
        tls |= {"certfile": str(tmp_path / "pem"), "keyfile": str(tmp_path / "key")}
    install("guest")
    with connect(secure.url, ssl=tls, transport_options=options) as connection:
        queue = Queue("q")(connection.default_channel)
        with pytest.raises(ChannelError, match=":guest"):
            queue.declare()
        install("shop")
        secure.kill()
        secure.start()
        queue.declare()


def test_a_worker_that_starts_with_a_wrong_password_exits(
    secure: SecureBroker, tmp_path: Path
) -> None:
    variables = {
        "TEST_BROKER_URL": secure.url.replace("//", "//ops:mistyped@"),
        "TEST_DIRECTORY": str(tmp_path),
        "TEST_USE_SSL": json.dumps({"ca_certs": secure.ca}),
    }
    done = subprocess.run(
        [sys.executable, "-m", "celery", "-A", "celery_app", "worker", "-P", "solo"],
        cwd=Path(__file__).parent,
        env=os.environ | variables,
        capture_output=True,
        text=True,
        timeout=WAIT,
    )
    assert (done.returncode, "wrong user name or password" in done.stderr) == (1, True)
