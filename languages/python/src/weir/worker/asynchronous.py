"""Runs `async def` functions: the rows of several batches overlap, and the batches are answered in order."""

import asyncio
import contextlib
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pyarrow as pa

from .calls import Call, Failure, blame
from .channel import BATCH, Channel, Disconnected
from .failures import Failures, as_metadata

_Response = tuple[list[pa.Array], Failures]


class AsyncServer:
    """The task manager bounds the number of batches in flight."""

    def __init__(self, channel: Channel, calls: list[Call]) -> None:
        self._channel = channel
        self._calls = calls
        self._permits = {call: asyncio.Semaphore(call.function.concurrency) for call in calls}
        self._batches: asyncio.Queue[asyncio.Task[_Response | None]] = asyncio.Queue()
        self._ended: asyncio.Future[None] = asyncio.get_running_loop().create_future()

    async def serve(self) -> None:
        """Ends with the first `Failure` of any row, or with `Disconnected`."""
        threading.Thread(target=self._receive, args=(asyncio.get_running_loop(),), name="receive", daemon=True).start()
        responder = asyncio.create_task(self._respond())
        try:
            await self._ended
        finally:
            responder.cancel()

    def _end(self, error: Exception) -> None:
        if not self._ended.done():
            self._ended.set_exception(error)

    def _receive(self, loop: asyncio.AbstractEventLoop) -> None:
        # The loop may already be closed.
        with contextlib.suppress(RuntimeError):
            try:
                while True:
                    loop.call_soon_threadsafe(self._submit, self._channel.receive_batch())
            except Exception as error:
                loop.call_soon_threadsafe(self._end, error)

    def _submit(self, batch: pa.RecordBatch) -> None:
        self._batches.put_nowait(asyncio.create_task(self._evaluate(batch)))

    async def _respond(self) -> None:
        # Sending blocks under backpressure, which must not make calls time out.
        sender = ThreadPoolExecutor(1, "send")
        try:
            while (response := await (await self._batches.get())) is not None:
                columns, failures = response
                await asyncio.get_running_loop().run_in_executor(sender, self._channel.send_columns, BATCH, columns, as_metadata(failures))
        except Disconnected as error:
            self._end(error)

    async def _evaluate(self, batch: pa.RecordBatch) -> _Response | None:
        failures: Failures = {}
        try:
            return await asyncio.gather(*(self._column(call, batch, failures) for call in self._calls)), failures
        except Exception as error:
            self._end(error)
            return None

    async def _column(self, call: Call, batch: pa.RecordBatch, failures: Failures) -> pa.Array:
        if call.function.kind != "async":
            return call.results(batch, failures)[0]
        with blame(call.name):
            columns, count, mask = call.select(batch)
            rows = enumerate(call.rows(columns, count))
        results: list[Any] = [None] * count
        await asyncio.gather(*(self._lane(call, rows, results) for _ in range(min(count, call.function.concurrency))))
        with blame(call.name):
            return call.column_without_failures(results, mask, failures)

    async def _lane(self, call: Call, rows: Iterator[tuple[int, tuple[Any, ...]]], results: list[Any]) -> None:
        # A lane keeps its permit, so that later batches cannot delay the one that is answered next.
        async with self._permits[call]:
            for index, arguments in rows:
                try:
                    results[index] = await asyncio.wait_for(_invoke(call, arguments), call.function.timeout)
                except TimeoutError:
                    raise _timed_out(call) from None
                except asyncio.CancelledError:
                    # Nothing else would answer the batch if the function itself has raised this.
                    self._end(Failure(f"function {call.name!r} was cancelled", is_fatal=False))
                    raise
                call.progress.steps += 1


async def _invoke(call: Call, arguments: tuple[Any, ...]) -> Any:
    start = time.monotonic()
    try:
        result = await call.evaluate(*arguments)
    except (Exception, SystemExit) as error:
        with blame(call.name):
            result = call.raised(error)
    # `wait_for` cannot interrupt a call that blocks the event loop.
    if call.function.timeout is not None and time.monotonic() - start > call.function.timeout:
        raise _timed_out(call)
    return result


def _timed_out(call: Call) -> Failure:
    advice = "raise its `timeout` if that is expected, and run blocking calls such as time.sleep or requests.get with `await asyncio.to_thread(...)`"
    return Failure(f"function {call.name!r} did not return within {call.function.timeout:g} s; {advice}", is_fatal=False)
