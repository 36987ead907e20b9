"""Runs the same queries on Weir and on PyFlink. Each gives its final rows as sorted lines."""

import json
import subprocess

from support import REPOSITORY, rows

import weir

_ON_PYFLINK = """
import collections, json, sys
from pyflink.table import EnvironmentSettings, TableEnvironment
settings, statements, queries = json.load(sys.stdin)
is_batch = settings.pop("execution.runtime-mode", None) == "batch"
environment = TableEnvironment.create(EnvironmentSettings.in_batch_mode() if is_batch else EnvironmentSettings.in_streaming_mode())
for key, value in settings.items():
    environment.get_config().set(key, value)
for statement in statements:
    environment.execute_sql(statement)
def run(query):
    counts = collections.Counter()
    try:
        for row in environment.execute_sql(query).collect():
            counts[" ".join(map(str, row))] += 1 if row.get_row_kind().name in ("INSERT", "UPDATE_AFTER") else -1
    except Exception as error:
        return [line for line in str(error).splitlines() if not line.startswith("\\t")][-3:]
    return sorted(counts.elements())
print(json.dumps({query: run(query) for query in queries}))
"""


def pyflink_python():
    return subprocess.run([REPOSITORY / "tests/bench/python/setup.sh"], check=True, stdout=subprocess.PIPE, text=True).stdout.strip()


def on_weir(settings, statements, queries):
    with weir.connect(settings=settings) as session:
        session.script(";".join(statements))
        return {query: sorted(" ".join(map(str, row)) for row in rows(session.sql(query))) for query in queries}


def on_pyflink(settings, statements, queries, directory):
    python = pyflink_python()
    local = {"python.executable": python, "python.client.executable": python, "rest.bind-address": "127.0.0.1", "taskmanager.bind-host": "127.0.0.1"}
    request = json.dumps([settings | local, statements, list(queries)])
    done = subprocess.run([python, "-c", _ON_PYFLINK], input=request, cwd=directory, capture_output=True, text=True, timeout=900)
    assert done.returncode == 0, done.stderr[-3000:]
    return json.loads(done.stdout.splitlines()[-1])
