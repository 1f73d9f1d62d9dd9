"""The server process: its listeners, its connection to a node, and its status."""

from __future__ import annotations

import os
import re
import ssl
import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import AsyncExitStack
from dataclasses import dataclass
from functools import cache, partial
from pathlib import Path as FilePath
from typing import Final

import anyio
import anyio.to_thread
from aiohttp import web
from anyio.abc import TaskGroup, TaskStatus

from kvagents.framework import STATUS_EVERY_S, CannotServe, report_health, say_goodbye
from kvagents.framework.running.late_key import report_shut_out
from kvagents.framework.running.server import Launch, first_node, load_reporter
from kvagents.web import monitoring
from kvagents.web.app import make_app
from kvagents.web.assets import Assets, installed_pages
from kvagents.web.certificate import CertificateError, context_of
from kvagents.web.guard import Guard, name_of
from kvagents.web.meter_totals import MeterTotals
from kvagents.web.phones import Phones
from kvagents.web.remembered import Remembered
from kvagents.web.tls_site import listening_socket, serve_tls
from kvagents.web.visitors import AUTHOR, Visitors
from kvnode.client import Address, Client, connect
from kvnode.client import Options as ClientOptions
from kvnode.client.identity import Identity, identity_in
from kvnode.data.clock import until_next
from kvnode.data.text.host_port import join_host
from kvnode.model.dialling import ADDRESS
from kvnode.model.lan import host_for_phones

KIND: Final = "web"
CLOSING_S: Final = 1.0
_WILDCARDS: Final = ("0.0.0.0", "::")  # noqa: S104  # only compared


@dataclass(frozen=True, slots=True)
class Options:
    """The command-line options."""

    listen: Address
    nodes: Sequence[str]
    hosts: Sequence[str] = ()
    certfile: FilePath | None = None
    keyfile: FilePath | None = None
    data: FilePath | None = None
    develop: bool = False
    """Reread the static files on every page load."""
    names: Sequence[str] = ()
    """This machine's host names, if the server accepts remote connections."""
    admin_key: FilePath | None = None
    """The folder of the admin key that signs invitations."""
    address: str = ""
    """The house's address, which moves between hosts."""


def prepared(options: Options, log_level: str) -> Launch:
    """Prepare the server, which prints its address once it listens."""

    async def main() -> None:
        async with anyio.create_task_group() as tasks:
            sys.stdout.write(f"kvnode web ready on {await tasks.start(serve, options)}\n")
            sys.stdout.flush()

    return Launch("web", log_level, main)


async def serve(options: Options, *, task_status: TaskStatus[str] = anyio.TASK_STATUS_IGNORED) -> None:
    """Serve until cancelled. Passes the URL to `task_status` once it listens. Raises CannotServe."""
    is_open = not options.listen.is_loopback
    try:
        identity = None if options.data is None else await anyio.to_thread.run_sync(identity_in, options.data)
        context = await anyio.to_thread.run_sync(
            partial(
                context_of, options.certfile, options.keyfile, options.data, is_needed=is_open, address=options.address
            )
        )
    except (ValueError, CertificateError) as error:
        raise CannotServe(str(error)) from None
    async with AsyncExitStack() as stack:
        reporting = ClientOptions(on_shut_out=report_shut_out)
        connecting = connect(options.nodes, author=AUTHOR, patient=True, identity=identity, options=reporting)
        kv = await stack.enter_async_context(connecting)
        async with anyio.create_task_group() as tasks:
            remembered = Remembered(options.data, kv=kv if is_open else None)
            visitors = Visitors(kv, options.nodes, tasks, wants_login=is_open, identity=identity, remembered=remembered)
            if options.hosts:  # a proxy brings other machines to loopback
                visitors.require_login()
            hosts, names = (frozenset(map(name_of, given)) for given in (options.hosts, options.names))
            guard = Guard(hosts, any_address=is_open, names=names)
            pages = await anyio.to_thread.run_sync(installed_pages)
            load = partial(Assets, pages)
            files = load if options.develop else cache(load)
            build = partial(make_app, visitors, load=files, admin_key=options.admin_key)
            phones = None
            if not is_open and options.data is not None and not options.hosts:
                phones = Phones(options.data, visitors, build, tasks)
            app = build(guard=guard, is_https=context is not None, phones=phones)
            totals = MeterTotals(options.data)
            await totals.load()
            monitoring.add_routes(app, kv, visitors, totals)
            runner = web.AppRunner(app, access_log=None, shutdown_timeout=CLOSING_S, handler_cancellation=True)
            try:
                url = await _listen(runner, options.listen, context, tasks, stack)
                if phones is not None:
                    await phones.resume(runner.addresses[0][1] if runner.addresses else options.listen.port)
                task_status.started(url)
                tasks.start_soon(visitors.run)
                tasks.start_soon(report_health, kv)
                await _report(kv, visitors, options.nodes, identity, partial(_place, url, options), phones)
            finally:
                with anyio.CancelScope(shield=True):
                    await visitors.close()
                    await runner.cleanup()
                    await totals.save()
                tasks.cancel_scope.cancel()


async def _listen(
    runner: web.AppRunner, address: Address, context: ssl.SSLContext | None, tasks: TaskGroup, stack: AsyncExitStack
) -> str:
    await runner.setup()
    assert runner.server is not None
    try:
        if context is None:
            await web.TCPSite(runner, address.host, address.port).start()
            port = runner.addresses[0][1]
        else:
            listener = stack.enter_context(listening_socket(address.host, address.port))
            tasks.start_soon(serve_tls, listener, runner.server, context)
            port = listener.getsockname()[1]
    except OSError as error:
        raise CannotServe(f"{address}: {error.strerror or error}") from None
    return f"{'https' if context else 'http'}://{join_host(address.host, port)}/"


def _place(url: str, options: Options) -> dict[str, str | None]:
    """Return the fields of the status that say where phones find the page."""
    is_shared = bool(options.address) and options.listen.host in _WILDCARDS
    return {"url": _for_phones(url, options), ADDRESS: options.address if is_shared else None}


def _for_phones(url: str, options: Options) -> str:
    """Return the address for invitations: that of a proxy in front of loopback, or the server's own."""
    if options.listen.is_loopback:
        return f"https://{options.hosts[0]}/" if options.hosts else url
    name = [*options.hosts, host_for_phones()][0].partition(":")[0]
    if options.address and not (options.hosts and options.certfile):  # a name without a certificate is a proxy's
        name = options.address
    return re.sub(r"(?<=//)(0\.0\.0\.0|\[::\])", name, url)


async def _report(
    kv: Client,
    visitors: Visitors,
    nodes: Sequence[str],
    identity: Identity | None,
    place: Callable[[], Mapping[str, str | None]],
    phones: Phones | None,
) -> None:
    """Report the server's status as agents do. When cancelled, report that it has stopped."""
    reporter = await load_reporter(kv, KIND, await first_node(kv))
    try:
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(reporter.run)
            while True:
                for_phones = {"url": phones.url} if phones is not None and phones.url else {}
                reporter.tell_facts({"viewers": visitors.streams, "pid": os.getpid(), **place(), **for_phones})
                await anyio.sleep(until_next(STATUS_EVERY_S))
    finally:
        await say_goodbye(reporter.farewell, nodes, AUTHOR, identity)
