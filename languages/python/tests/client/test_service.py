"""Sessions on a service: the shared catalog, access, jobs and applications."""

import contextlib
import http.client
import json
import re
import socket
import subprocess

import pyarrow as pa
import pytest
from support import ENDLESS, Service, eventually, rows

import weir


def test_sessions_share_the_catalog(service, remote):
    remote.sql("CREATE VIEW shared_answer AS SELECT 42 AS n")
    with weir.connect([service.address]) as other:
        assert rows(other.sql("SELECT n FROM shared_answer")) == [(42,)]
        other.sql("DROP VIEW shared_answer")
    with pytest.raises(weir.SqlError, match="shared_answer"):
        remote.sql("SELECT n FROM shared_answer")


def test_a_job_manager_returns_arrow_but_refuses_the_requests_of_a_local_session(service):
    gateway = http.client.HTTPConnection(re.search(r"HTTP: +http://([^/\s]+)", service.log.read_text())[1])

    def call(method, **request):
        gateway.request("POST", f"/api/weir.v1.SqlService/{method}", json.dumps(request), {"Content-Type": "application/x-weir-json-arrow"})
        response = gateway.getresponse()
        return json.loads(response.readline()), response.read()

    with contextlib.closing(gateway):
        session = {"sessionId": call("OpenSession")[0]["sessionId"]}
        assert call("ExecuteStatement", **session, script={"text": "SELECT 1"})[0]["code"] == "unimplemented"
        call("ExecuteStatement", **session, statement="SHOW CURRENT DATABASE", requestId="r")
        page, arrow = call("FetchResults", **session, operationId="r", waitMs=20_000, format="SQL_VALUE_FORMAT_ARROW")
        assert "rows" not in page
        assert pa.ipc.open_stream(arrow).read_all()[0].to_pylist() == ["default_database"]


def create_certificates(directory):
    (directory / "tls.ext").write_text("subjectAltName=DNS:weir\nextendedKeyUsage=serverAuth,clientAuth\n")
    key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
    for command in [
        f"req -x509 {key} -subj /CN=authority -keyout ca.key -out ca.crt",
        f"req {key} -subj /CN=weir -keyout tls.key -out tls.csr",
        "x509 -req -in tls.csr -CA ca.crt -CAkey ca.key -CAcreateserial -extfile tls.ext -out tls.crt",
    ]:
        subprocess.run(["openssl", *command.split()], cwd=directory, check=True, capture_output=True)


def test_a_token_is_sent_over_tls_and_kept_off_the_command_line(tmp_path):
    create_certificates(tmp_path)
    tls = weir.Tls(tmp_path / "ca.crt", server_name="weir")
    token = "a-token-for-this-test-only"
    (tmp_path / "token").write_text(token)
    (tmp_path / "weir.yaml").write_text(
        "auth: {tokens: [{name: test, role: admin, file: token}]}\ntls: {ca: ca.crt, certificate: tls.crt, key: tls.key, server_name: weir}\n"
    )
    with Service(tmp_path, f"--config={tmp_path}/weir.yaml") as service:
        with pytest.raises(weir.AccessDeniedError, match="check the `token` argument"):
            weir.connect(service.address, token="another-token-of-this-test", tls=tls)
        with pytest.raises(weir.AccessDeniedError, match="pass `token`"):
            weir.connect(service.address, tls=tls)
        with weir.connect(service.address, token=token, tls=tls) as session:
            assert rows(session.sql("SELECT 1")) == [(1,)]
            assert session.applications.list() == []
            assert token not in f"{session._sidecar.process.args} {session._target}"


def test_an_unreachable_service_is_a_connection_error():
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        with pytest.raises(weir.ConnectError, match="cannot connect within"):
            weir.connect(f"127.0.0.1:{unused.getsockname()[1]}", timeout=0.3)


def test_an_insert_outlives_its_session_and_can_be_managed(service, remote, tmp_path):
    with weir.connect(service.address, settings={"pipeline.name": "--help"}) as session:
        session.sql(f"{ENDLESS}; CREATE TEMPORARY TABLE void (n INT) WITH ('connector' = 'blackhole')")
        job_id = session.sql("INSERT INTO void SELECT n FROM ticks").job.id
    job = remote.jobs.get("--help")
    assert job.id == job_id
    eventually("the job runs", lambda: job.status().state == "RUNNING")
    directory = service.directory / "data" / "savepoints"
    assert str(directory) in job.savepoint(directory)
    assert str(directory) in job.stop()
    assert job.wait().ended
    with pytest.raises(weir.NotFoundError):
        remote.jobs.get("--version")


@pytest.mark.long
def test_an_application_goes_through_its_life_cycle(remote, tmp_path):
    script = tmp_path / "managed.sql"
    script.write_text(f"{ENDLESS}; CREATE TABLE void (n INT) WITH ('connector' = 'blackhole'); INSERT INTO void SELECT n FROM ticks")
    deployment = remote.applications.deploy(script, timeout=120)
    application = deployment.application
    assert (deployment.change, deployment.version, deployment.operation.status) == ("CREATE", 1, "SUCCESSFUL")
    assert application.status().status == "RUNNING"
    assert "managed" in [status.name for status in remote.applications.list()]
    assert application.snapshot("first") in application.snapshots()
    assert remote.applications.deploy(script, settings={"table.exec.state.ttl": "1 d"}).version == 2
    assert application.rollback().kind == "ROLLBACK"
    assert application.stop().status == "SUCCESSFUL"
    assert application.stop() is None
    assert application.start(from_snapshot="first").kind == "START"
    assert {1, 2} <= {version.number for version in application.versions()}
    assert "STOP" in [operation.kind for operation in application.operations()]
    assert application.logs(tail=1)[0].message
    script.write_text("SELECT\n 1 +")
    with pytest.raises(weir.SqlError) as caught:
        remote.applications.deploy(script)
    assert caught.value.line == 2
    application.delete()
    with pytest.raises(weir.NotFoundError):
        remote.applications.get("managed")


def test_an_embedded_cluster_has_no_applications(shared_session):
    with pytest.raises(weir.Error, match="weir serve"):
        shared_session.applications.list()
