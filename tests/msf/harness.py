"""Clients and waits for the scenarios. tests/tests/gateway/msf.rs starts the services and sets the environment."""

import json
import os
import re
import subprocess
import time
from collections import defaultdict
from pathlib import Path

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError

SETUP = json.loads(os.environ["SETUP"])
ROLE = "arn:aws:iam::123456789012:role/flink"
ARN = "arn:aws:kinesisanalytics:eu-west-1:123456789012"
BUCKET = "artifacts"
BUCKET_ARN = f"arn:aws:s3:::{BUCKET}"
KEYS = 50
FAST_CHECKPOINTS = {"ConfigurationType": "CUSTOM", "CheckpointingEnabled": True, "CheckpointInterval": 300, "MinPauseBetweenCheckpoints": 0}
JSON_TYPES = {"string": str, "boolean": bool, "integer": int, "long": int, "timestamp": (int, float), "list": list, "map": dict, "structure": dict}


def check_shape(value, shape, path):
    """Checks a response against botocore's service model, which botocore itself does not do."""
    assert isinstance(value, JSON_TYPES[shape.type_name]), f"{path}: {value!r} is no {shape.type_name}"
    limits = shape.metadata
    if shape.type_name == "structure":
        assert set(shape.required_members) <= set(value) <= set(shape.members), f"{path}: wrong members {list(value)}"
        for name, member in value.items():
            check_shape(member, shape.members[name], f"{path}.{name}")
    elif shape.type_name == "list":
        for item in value:
            check_shape(item, shape.member, f"{path}[]")
    elif shape.type_name == "map":
        for key, item in value.items():
            check_shape(item, shape.value, f"{path}[{key}]")
    elif shape.type_name == "string":
        # The model has no format for the state of native SQL.
        assert value in limits.get("enum", [value]) or (path.endswith("SnapshotFormat") and value == "WEIR"), f"{path}: {value}"
        assert re.fullmatch(limits.get("pattern", "(?s).*"), value), f"{path}: {value}"
        # The model demands 128 characters of an MD5 digest, which has 32.
        assert path.endswith("CodeMD5") or limits.get("min", 0) <= len(value) <= limits.get("max", len(value)), f"{path}: {value}"
    else:
        assert limits.get("min", value) <= value <= limits.get("max", value), f"{path}: {value}"


def check_response(http_response, model, **_):
    if http_response.status_code == 200:
        check_shape(json.loads(http_response.content), model.output_shape, model.name)


def keys_of(user):
    return dict(zip(["aws_access_key_id", "aws_secret_access_key"], SETUP["keys"][user], strict=True))


def client(user=None, **config):
    made = boto3.client("kinesisanalyticsv2", config=Config(**config), **(keys_of(user) if user else {}))
    made.meta.events.register("after-call.*.*", check_response)
    return made


api = client()


class AwsCli:
    """The methods of a boto3 client, as `aws kinesisanalyticsv2` commands."""

    def __getattr__(self, method):
        def call(**parameters):
            command = ["aws", "kinesisanalyticsv2", method.replace("_", "-"), "--cli-input-json", json.dumps(parameters)]
            return json.loads(run(*command) or "{}")

        return call


def run(*command, **options):
    done = subprocess.run(command, capture_output=True, text=True, timeout=600, check=False, **options)
    assert done.returncode == 0, f"{command[:3]} exited with {done.returncode}:\n{done.stdout}\n{done.stderr}"
    return done.stdout


def weir_app(*arguments):
    return run(SETUP["weir"], "app", *arguments, "--jobmanager", SETUP["grpc"], env={**os.environ, "WEIR_TOKEN": SETUP["token"]})


def bucket():
    """Creates the versioned bucket, and returns an S3 client."""
    s3 = boto3.client("s3", region_name="us-east-1", **keys_of("s3"))
    s3.create_bucket(Bucket=BUCKET)
    s3.put_bucket_versioning(Bucket=BUCKET, VersioningConfiguration={"Status": "Enabled"})
    return s3


def expect(actual, expected):
    assert actual == expected, f"expected {expected!r}, but got {actual!r}"


def refused(exception, text, call, **parameters):
    try:
        response = call(**parameters)
    except ClientError as error:
        assert error.response["Error"]["Code"] == exception and text in str(error), f"expected {exception} with {text!r}, but got: {error}"
    else:
        raise AssertionError(f"expected {exception}, but got {response}")


def eventually(description, condition):
    deadline = time.monotonic() + 180
    while not (result := condition()):
        assert time.monotonic() < deadline, f"timed out: {description}"
        time.sleep(0.1)
    return result


def wait_until_gone(call, **parameters):
    def is_gone():
        try:
            call(**parameters)
        except api.exceptions.ResourceNotFoundException:
            return True
        return False

    eventually(f"{parameters} is gone", is_gone)


def describe(name):
    return api.describe_application(ApplicationName=name)["ApplicationDetail"]


def finish(name, response, expected="SUCCESSFUL"):
    """Waits for the operation of a response, and returns its details."""

    def ended():
        details = api.describe_application_operation(ApplicationName=name, OperationId=response["OperationId"])["ApplicationOperationInfoDetails"]
        return details["OperationStatus"] != "IN_PROGRESS" and details

    details = eventually(f"operation {response['OperationId']} of {name} ends", ended)
    assert details["OperationStatus"] == expected, details
    return details


def create(name, using=api, runtime="FLINK-1_20", **parameters):
    return using.create_application(ApplicationName=name, RuntimeEnvironment=runtime, ServiceExecutionRole=ROLE, **parameters)["ApplicationDetail"]


def update(name, using=api, **configuration):
    version = describe(name)["ApplicationVersionId"]
    return using.update_application(ApplicationName=name, CurrentApplicationVersionId=version, ApplicationConfigurationUpdate=configuration)


def properties(**job):
    return {"PropertyGroups": [{"PropertyGroupId": "job", "PropertyMap": job}]}


def restore(kind, **snapshot):
    return {"ApplicationRestoreConfiguration": {"ApplicationRestoreType": kind, **snapshot}}


def script(tag):
    """Like Counts.java, it writes NUMBER,COUNT,TAG with a running count for each key."""
    return (Path(__file__).parent / "counts.sql").read_text().replace("TAG", tag)


def text_code(sql):
    return {"CodeContentType": "PLAINTEXT", "CodeContent": {"TextContent": sql}}


def rows(directory, tag=None):
    files = (file for file in Path(directory).rglob("*") if not file.name.startswith((".", "_")) and file.is_file())
    parsed = (line.split(",") for file in files for line in file.read_text().splitlines())
    return [(int(number), int(count)) for number, count, its_tag in parsed if tag in (None, its_tag)]


def wait_for_rows(directory, tag):
    wanted = len(rows(directory, tag)) + KEYS
    eventually(f"more rows with {tag}", lambda: len(rows(directory, tag)) >= wanted)


def assert_exact(found):
    """No number is repeated, and the count of each key has no gap and never starts again."""
    expect(len({number for number, _ in found}), len(found))
    counts = defaultdict(list)
    for number, count in found:
        counts[number % KEYS].append(count)
    expect(len(counts), KEYS)
    for of_key in counts.values():
        expect(sorted(of_key), list(range(1, len(of_key) + 1)))
