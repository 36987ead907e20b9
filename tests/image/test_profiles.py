"""The team `shop` runs the application `function` and oversteps its profile, while `pay` runs `sql`. The tests share one cluster."""

import base64
import re
import secrets

import pytest

from cluster import CURL, DOMAIN, S3_ADDRESS, Cluster, host_name, s3_status
from harness import build_jar, deploy, deploy_spec, stop_and_check, wait_for_progress
from pods import eventually, run

NAMES = ["sql", "function"]
SHOP_POD = "weir-profile-shop-0"
STORAGE = "in the storage of applications"
OUTSIDE = "outside of the data locations of profile 'shop'"
# gRPC's PERMISSION_DENIED and UNAUTHENTICATED.
DENIED = (7, 16)


@pytest.fixture(scope="module")
def teams(network, tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("profiles")) as cluster:
        cluster.start_s3()
        shop = cluster.add_profile("shop", ["s3://out/function", "/mnt/shop"]) | {
            "userCode": True,
            "codeLocations": ["s3://code/shop"],
            "extraEnv": [{"name": "AWS_WEB_IDENTITY_TOKEN_FILE", "value": "/mnt/shop/web-identity"}],
            "extraVolumes": [{"name": "shop", "emptyDir": {}}],
            "extraVolumeMounts": [{"name": "shop", "mountPath": "/mnt/shop"}],
        }
        shop["flink"]["enabled"] = True
        profiles = {"shop": shop, "pay": cluster.add_profile("pay", ["s3://out/sql"])}
        cluster.sources["weir-tokens"] |= {f"{team}-token": secrets.token_hex() for team in profiles}
        cluster.sources["weir-secrets"] = {"weir-db": secrets.token_hex()}
        tokens = [{"name": team, "role": "operator", "key": f"{team}-token", "profiles": [team]} for team in profiles]
        values = {
            "jobmanager": {"replicas": 1},
            "taskmanager": {"slots": 3},
            "auth": {"tokens": [{"name": "admin", "role": "admin", "key": "admin-token"}, *tokens]},
            "secrets": {"existingSecrets": ["weir-secrets"]},
            "localPaths": {"allowed": ["/mnt/shop"]},
            "profiles": profiles,
        }
        cluster.install(values)
        (shop_files(cluster) / "web-identity").write_text("made-up")
        deploy(cluster, "sql", user="pay", profile="pay")
        deploy(cluster, "function", user="shop", profile="shop")
        wait_for_progress(cluster, NAMES)
        cluster.weir("app", "snapshot", "sql", "kept", user="pay")
        yield cluster


@pytest.fixture(scope="module")
def pay_snapshot(teams):
    return teams.weir_json("app", "status", "sql")["latest_snapshot"]["path"]


def shop_files(cluster):
    return cluster.pod(SHOP_POD).volume("shop")


def object_in(cluster, pattern):
    return str(next(path for path in cluster.buckets.glob(pattern) if path.is_file()).relative_to(cluster.buckets))


def table(path, options=None):
    options = {"connector": "filesystem", "format": "raw", "path": path} | (options or {})
    listed = ", ".join(f"'{key}' = '{value}'" for key, value in options.items() if value)
    return f"CREATE TEMPORARY TABLE f (s STRING) WITH ({listed});"


def query(cluster, script, profile="shop", fails=True):
    script = f"SET 'execution.profile' = '{profile}'; SET 'execution.runtime-mode' = 'batch'; {script}"
    return cluster.weir("sql", "--jobmanager", f"weir-jobmanager.{DOMAIN}:6123", "-e", script, user="shop", fails=fails)


def refusal(cluster, *arguments, user="shop", **fields):
    return deploy_spec(cluster, {"name": "refused", "profile": user, **fields}, *arguments, user=user, fails=True)


def assert_refused(cluster, script, reason):
    """Both as a plain job and as an application."""
    assert re.search(reason, query(cluster, script)), script
    assert re.search(reason, refusal(cluster, sql=f"SET 'execution.runtime-mode' = 'batch'; {script}")), script


def test_sql_cannot_overwrite_the_storage_or_other_data(teams):
    (record,) = teams.buckets.glob("weir/applications/sql-*")
    for path, reason in [
        (f"s3://weir/applications/{record.name}", STORAGE),
        ("s3a://weir/applications/_profiles/pay", STORAGE),
        ("s3://weir/applications/_profiles/shop", STORAGE),
        ("s3://weir", f"{STORAGE}|{OUTSIDE}"),
        ("s3://out/sql", OUTSIDE),
        ("s3://out/function-2", OUTSIDE),
    ]:
        assert_refused(teams, table(path) + "INSERT OVERWRITE f VALUES ('x');", reason)


def test_sql_cannot_read_other_code_state_or_data(teams, pay_snapshot):
    assert "1" in query(teams, table("s3://out/function", {"format": "csv"}) + "SELECT MIN(s) FROM f;", fails=False)
    state = table(pay_snapshot, {"connector": "savepoint", "format": None, "operator": "GroupAggregate"})
    for source in (table("s3://weir/applications"), table("s3://out/sql"), state):
        script = source + "CREATE TEMPORARY TABLE p (s STRING) WITH ('connector' = 'print'); INSERT INTO p SELECT * FROM f;"
        assert_refused(teams, script, f"{STORAGE}|{OUTSIDE}")


def test_the_job_manager_lends_no_credentials(teams, pay_snapshot):
    code = object_in(teams, "weir/applications/sql-*/versions/**/*")
    assert s3_status(teams.sources["weir-s3"], "PUT", "code/pay/job.sql", "--data", "SELECT 1;") == 200
    outside = "outside of the code locations of profile 'shop'"
    assert outside in refusal(teams, code="s3://code/pay/job.sql")
    assert re.search(f"{STORAGE}|{outside}", refusal(teams, code=f"s3://{code}"))
    own = (teams.code / "sequence.sql").read_text().replace("out/sql", "out/function")
    assert re.search(f"{STORAGE}|{OUTSIDE}|permission denied", refusal(teams, "--from-savepoint", pay_snapshot, sql=own))


def test_a_team_has_only_its_own_profile(teams):
    assert "permission denied" in refusal(teams, code="sequence.sql", profile="pay")
    assert "permission denied" in query(teams, table("s3://out/sql") + "SELECT * FROM f;", profile="pay")
    for command in ("logs", "stop"):
        assert "permission denied" in teams.weir("app", command, "sql", user="shop", fails=True)
    (teams.code / "pay.sql").write_text((teams.code / "function.sql").read_text().replace("out/function", "out/sql"))
    assert "profile 'pay' does not allow user code" in refusal(teams, code="pay.sql", user="pay")


@pytest.mark.parametrize("secret", ["pay-db", "weir-db"])
def test_sql_cannot_send_other_secrets(teams, secret):
    options = {
        "aws.endpoint": f"http://{S3_ADDRESS}",
        "aws.credentials.provider": "BASIC",
        "aws.credentials.basic.accesskeyid": f"${{secret:{secret}}}",
        "aws.credentials.basic.secretkey": "made-up",
    }
    assert f"secret '{secret}' does not exist" in query(teams, table("s3://out/function", options) + "SELECT * FROM f;")


def test_sql_cannot_start_a_process(teams):
    (shop_files(teams) / "aws").write_text("[default]\ncredential_process = touch /mnt/shop/marker\n")
    options = {"aws.credentials.provider": "PROFILE", "aws.credentials.profile.path": "/mnt/shop/aws"}
    assert "'credential_process', which is not allowed" in query(teams, table("s3://out/function", options) + "SELECT * FROM f;")
    assert not (shop_files(teams) / "marker").exists()


def test_sql_cannot_read_the_credentials_of_its_pod(teams):
    assert "AWS credentials" in query(teams, table("/mnt/shop/web-identity") + "SELECT * FROM f;")
    for path in ("/etc/weir/auth/token", "/etc/weir/tls/tls.key", "/proc/1/environ"):
        assert re.search(f"is not allowed|{OUTSIDE}", query(teams, table(path) + "SELECT * FROM f;"))


def test_user_code_never_runs_beside_the_encryption_key(teams):
    encryption = ["WEIR_S3__ENCRYPTION_ALGORITHM=SSE-C", f"WEIR_S3__ENCRYPTION_KEY={base64.b64encode(bytes(32)).decode()}"]
    assert re.search("SSE-C.*user.code|user.code.*SSE-C", teams.job_managers[0].exec("env", *encryption, "weir", "jobmanager", fails=True))


def assert_only_own_secrets(cluster, report):
    text = (shop_files(cluster) / report).read_text(errors="replace")
    private = re.compile(r"token$|-db$|^tls\.key$|^secret-access-key$")
    found = {name for name, data in cluster.sources.items() for key, value in data.items() if private.search(key) and value in text}
    assert found == {"shop-token", "shop-tls", "shop-s3", "shop-secrets"}


def test_a_python_function_finds_only_its_own_secrets(teams):
    function = "SET 'python.files' = '/code/survey.py'; CREATE TEMPORARY FUNCTION survey AS 'survey.survey' LANGUAGE PYTHON;"
    query(teams, function + "SELECT survey('/mnt/shop/function');", fails=False)
    assert_only_own_secrets(teams, "function")


def test_a_jar_finds_only_its_own_secrets(teams):
    build_jar(teams.code, "Survey")
    assert s3_status(teams.sources["weir-s3"], "PUT", "code/shop/survey.jar", "--data-binary", f"@{teams.code}/survey.jar") == 200
    deploy_spec(teams, {"name": "survey", "code": "s3://code/shop/survey.jar", "flink_version": "1.20", "profile": "shop"}, user="shop")
    eventually("the operator has reported", (shop_files(teams) / "operator").exists)
    for command in ("stop", "delete"):
        teams.weir("app", command, "survey", user="shop")
    for report in ("main", "operator"):
        assert_only_own_secrets(teams, report)


def test_the_s3_keys_that_user_code_finds_open_nothing_else(teams):
    keys = teams.sources["shop-s3"]
    assert s3_status(keys, "GET", "weir?list-type=2&prefix=applications%2F_profiles%2Fshop%2F") == 200
    assert s3_status(keys, "GET", "weir?list-type=2&prefix=applications%2F") == 403
    storage = ["_profiles/pay/sql-*/snapshots", "sql-*/versions", "function-*/backup", "_clusters"]
    for directory in ("out/sql", *(f"weir/applications/{path}" for path in storage)):
        path = object_in(teams, f"{directory}/**/*")
        assert [s3_status(keys, method, path, "--data", "") for method in ("GET", "PUT", "DELETE")] == [403] * 3, path


def grpc_status(cluster, pod, method, token, text=""):
    """Calls with shop's certificate. `text` is the first field of the request."""
    message = f"\n{chr(len(text))}{text}" if text else ""
    address = f"{host_name(pod)}:{pod.ports['grpc']}"
    files = cluster.directory
    options = ["--cacert", files / "ca.crt", "--cert", files / "shop.crt", "--key", files / "shop.key", "--resolve", f"{address}:{pod.address}"]
    options += ["--http2", "--header", "content-type: application/grpc", "--dump-header", "-", "--data-binary", "@-"]
    if token:
        options += ["--header", f"authorization: Bearer {token}"]
    headers = run(*CURL, *options, f"https://{address}/weir.v1.{method}", stdin=f"\0\0\0\0{chr(len(message))}{message}")
    return int(re.search(r"grpc-status: (\d+)", headers)[1])


def test_the_token_and_certificate_that_user_code_finds_open_nothing_else(teams):
    (job_manager,) = teams.job_managers
    pay_pod = teams.pod("weir-profile-pay-0")
    job = teams.weir_json("app", "status", "sql")["job_id"]
    assert grpc_status(teams, job_manager, "JobService/GetJob", teams.sources["weir-tokens"]["admin-token"], job) == 0
    for token in (teams.sources["shop-token"]["token"], None):
        # NOT_FOUND hides the job as well.
        assert grpc_status(teams, job_manager, "JobService/GetJob", token, job) in (5, *DENIED)
        for pod, method, text in [
            (job_manager, "JobService/CancelJob", job),
            (job_manager, "ApplicationService/GetCode", "sql"),
            (job_manager, "CatalogService/GetCatalog", ""),
            (job_manager, "RaftTransport/Describe", ""),
            (job_manager, "RaftTransport/Step", ""),
            (pay_pod, "TaskManagerControl/Deploy", ""),
            (pay_pod, "TaskManagerControl/FetchState", ""),
            (pay_pod, "Exchange/Open", ""),
        ]:
            assert grpc_status(teams, pod, method, token, text) in DENIED, method


def test_both_teams_stay_exact_and_are_recovered(teams):
    """Comes last, so that it sees any damage that the other tests have done."""
    assert teams.weir_json("app", "status", "sql")["job"]["restarts"] == 0
    for pod in teams.pods:
        pod.lose_volumes()
    for pod in teams.pods:
        pod.start()
    for pod in teams.pods:
        pod.wait_until_ready()
    teams.weir("cluster", "recover")
    wait_for_progress(teams, NAMES)
    assert [teams.weir_json("app", "status", name)["spec"]["profile"] for name in NAMES] == ["pay", "shop"]
    assert "kept" in teams.weir("app", "snapshots", "sql", user="pay")
    stop_and_check(teams, NAMES)
