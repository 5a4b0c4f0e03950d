"""gunicorn settings that process jobs inside each web worker. They also work with -k gevent.

Run it with: gunicorn -c gunicorn_jobs.py django_app:application
"""

from typing import Any

graceful_timeout = 30  # longer than the Worker's grace of 25 seconds


def post_worker_init(process: Any) -> None:
    import django_app  # after the fork, and after gevent has patched the standard library

    process.jobs = django_app.worker()
    process.jobs.start()


def worker_exit(_: Any, process: Any) -> None:
    if hasattr(process, "jobs"):  # gunicorn also calls this hook in the parent process
        process.jobs.stop()
