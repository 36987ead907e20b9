"""A second application continues from an enhanced snapshot of a deleted one, a third from its export, and a fourth from an import of that."""

import os
from pathlib import Path

import harness as h
from harness import api, expect, refused

SNAPSHOT = {"SnapshotName": "handover"}
DIRECTORY = os.getcwd()
OUTPUT = f"{DIRECTORY}/exact"


def create(name):
    configuration = {
        "ApplicationCodeConfiguration": h.text_code(h.script(name)),
        "EnvironmentProperties": h.properties(directory=DIRECTORY),
        "FlinkApplicationConfiguration": {
            "CheckpointConfiguration": h.FAST_CHECKPOINTS,
            "ParallelismConfiguration": {"ConfigurationType": "CUSTOM", "AutoScalingEnabled": False},
        },
        "ApplicationSnapshotConfiguration": {"SnapshotsEnabled": True, "SnapshotMode": "ENHANCED_SNAPSHOTS"},
    }
    return h.create(name, ApplicationConfiguration=configuration)


def finish(response):
    def ended():
        details = api.describe_snapshot_operation(**SNAPSHOT, SnapshotOperationId=response["SnapshotOperationId"])["SnapshotOperationInfoDetails"]
        return details["SnapshotOperationStatus"] != "IN_PROGRESS" and details

    details = h.eventually("the snapshot operation ends", ended)
    assert details["SnapshotOperationStatus"] == "SUCCESSFUL", details
    return details


def assert_continues(tag):
    h.wait_for_rows(OUTPUT, tag)
    found = h.rows(OUTPUT, tag)
    assert min(found)[0] >= h.KEYS and all(count == number // h.KEYS + 1 for number, count in found), found


def names(**filters):
    return [it["SnapshotName"] for it in api.list_snapshots(**filters)["SnapshotInfoList"]]


h.bucket()
blue = create("blue")
h.finish("blue", api.start_application(ApplicationName="blue"))
h.wait_for_rows(OUTPUT, "blue")
refused("InvalidArgumentException", "SYSTEMSNAPSHOT", api.create_snapshot, ApplicationName="blue", SnapshotName="systemsnapshot-1")
created = api.create_snapshot(ApplicationName="blue", **SNAPSHOT, SnapshotDescription="For green", Tags=[{"Key": "a", "Value": "1"}])
arn = created["SnapshotArn"]
expect([arn, created["SnapshotStatus"]], [f"{h.ARN}:snapshot/handover", "CREATING"])
expect(finish(created)["SnapshotOperation"], "CreateSnapshot")
refused("ResourceInUseException", "handover", api.create_snapshot, ApplicationName="blue", **SNAPSHOT)
legacy = {"SnapshotsEnabledUpdate": True, "SnapshotModeUpdate": "APPLICATION_SNAPSHOTS_LEGACY"}
refused("InvalidArgumentException", "RollbackApplication", h.update, name="blue", ApplicationSnapshotConfigurationUpdate=legacy)

h.finish("blue", api.stop_application(ApplicationName="blue"))
api.delete_application(ApplicationName="blue", CreateTimestamp=blue["CreateTimestamp"])
h.wait_until_gone(api.describe_application, ApplicationName="blue")
[system] = names(SnapshotInitiator="SYSTEM")
assert system.startswith("SYSTEMSNAPSHOT"), system
expect(names(SourceApplicationName="blue"), [system, "handover"])
refused("InvalidArgumentException", "filter", api.list_snapshots, SnapshotInitiator="USER", SnapshotStatus="READY")
expect(h.client("limited").list_snapshots()["SnapshotInfoList"], [])
details = api.describe_snapshot(**SNAPSHOT)["SnapshotInfoDetails"]
source = {"ApplicationName": "blue", "ApplicationCreationTimestamp": blue["CreateTimestamp"], "ApplicationVersionId": 1}
expect([details["SnapshotDescription"], details["SnapshotSourceDescription"]], ["For green", {"SourceApplicationDescription": source}])
api.tag_resource(ResourceARN=arn, Tags=[{"Key": "b", "Value": "2"}])
expect(api.list_tags_for_resource(ResourceARN=arn)["Tags"], [{"Key": "a", "Value": "1"}, {"Key": "b", "Value": "2"}])

create("green")
h.finish("green", api.start_application(ApplicationName="green", RunConfiguration=h.restore("RESTORE_FROM_CUSTOM_SNAPSHOT", SnapshotArn=arn)))
assert_continues("green")

location = {"BucketARN": h.BUCKET_ARN, "KeyPrefix": "exports/blue"}
destination = {"DestinationType": "S3", "ExportRoleArn": h.ROLE, "DestinationS3PrefixLocation": location}
encryption = {"DestinationEncryptionConfiguration": {"KeyType": "CUSTOMER_MANAGED_KEY", "KeyId": "alias/flink"}}
refused("UnsupportedOperationException", "s3.encryption_key", api.export_snapshot, **SNAPSHOT, ExportDestinationConfiguration={**destination, **encryption})
exported = finish(api.export_snapshot(**SNAPSHOT, ExportDestinationConfiguration=destination))
prefix = f"exports/blue/{exported['SnapshotOperationId']}"
expect(exported["SnapshotDestinationLocationDescription"]["S3PrefixLocation"], {**location, "ExportedPrefix": prefix})
operations = api.list_snapshot_operations(**SNAPSHOT)["SnapshotOperationInfoList"]
expect([it["SnapshotOperation"] for it in operations], ["ExportSnapshot", "CreateSnapshot"])

finish(api.delete_snapshot(**SNAPSHOT, SnapshotCreationTimestamp=details["SnapshotCreationTimestamp"]))
refused("ResourceNotFoundException", "handover", api.describe_snapshot, **SNAPSHOT)
h.finish("green", api.stop_application(ApplicationName="green"))

Path("red.sql").write_text(h.script("red"))
Path("red.yaml").write_text(f"{{name: red, code: red.sql, properties: {{job: {{directory: '{DIRECTORY}'}}}}, checkpoints: {{interval: 300ms}}}}")
h.weir_app("deploy", "red.yaml", "--from-savepoint", f"s3://{h.BUCKET}/{prefix}")
assert_continues("red")

source = {"BucketARN": h.BUCKET_ARN, "KeyPrefix": prefix}
configuration = {"SourceType": "S3", "ImportRoleArn": h.ROLE, "SourceS3PrefixLocation": source}
absent = {**configuration, "SourceS3PrefixLocation": {**source, "KeyPrefix": "absent"}}
refused("InvalidArgumentException", "source", api.import_snapshot, **SNAPSHOT, ImportSourceConfiguration=absent)
imported = finish(api.import_snapshot(**SNAPSHOT, ImportSourceConfiguration=configuration))
expect([imported["SnapshotOperation"], imported["SnapshotSourceLocationDescription"]["S3PrefixLocation"]], ["ImportSnapshot", source])
refused("ResourceInUseException", "handover", api.import_snapshot, **SNAPSHOT, ImportSourceConfiguration=configuration)
details = api.describe_snapshot(**SNAPSHOT)["SnapshotInfoDetails"]
expect([details["SnapshotFormat"], details["SnapshotSourceDescription"]], ["WEIR", {"S3PrefixLocation": source}])
expect(names(SnapshotInitiatorOperation="ImportSnapshot"), ["handover"])
h.weir_app("stop", "red")
create("gold")
h.finish("gold", api.start_application(ApplicationName="gold", RunConfiguration=h.restore("RESTORE_FROM_CUSTOM_SNAPSHOT", SnapshotArn=arn)))
assert_continues("gold")
assert "no position that Flink's 'datagen' connector" in h.weir_app("export-snapshot", "handover", "handover", "--type", "canonical")
finish(api.delete_snapshot(**SNAPSHOT, SnapshotCreationTimestamp=details["SnapshotCreationTimestamp"]))
