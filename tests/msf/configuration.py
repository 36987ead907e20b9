"""Stored settings, version checks, tags, paging, roles and refusals. No job runs."""

import urllib.request
from http.cookiejar import CookieJar

import harness as h
from harness import api, expect, refused

APP = {"ApplicationName": "orders"}
STREAM = "arn:aws:logs:eu-west-1:123456789012:log-group:flink:log-stream:"
VPC = {"SubnetIds": ["subnet-2", "subnet-1"], "SecurityGroupIds": ["sg-1"]}
unchecked = h.client(parameter_validation=False)


def settings_are_returned_exactly():
    flink = {
        "CheckpointConfiguration": {"ConfigurationType": "CUSTOM", "CheckpointingEnabled": False, "CheckpointInterval": 7000, "MinPauseBetweenCheckpoints": 0},
        "MonitoringConfiguration": {"ConfigurationType": "CUSTOM", "MetricsLevel": "OPERATOR", "LogLevel": "WARN"},
        "ParallelismConfiguration": {"ConfigurationType": "CUSTOM", "Parallelism": 6, "ParallelismPerKPU": 2, "AutoScalingEnabled": False},
    }
    simple = {
        "ApplicationSnapshotConfiguration": {"SnapshotsEnabled": False, "SnapshotMode": "APPLICATION_SNAPSHOTS_LEGACY"},
        "ApplicationSystemRollbackConfiguration": {"RollbackEnabled": True},
        "ApplicationEncryptionConfiguration": {"KeyType": "AWS_OWNED_KEY"},
    }
    text, groups = "-- <b>é</b>\r\nnot SQL yet", h.properties(topic="a b")
    given = {"FlinkApplicationConfiguration": flink, "ApplicationCodeConfiguration": h.text_code(text), "EnvironmentProperties": groups}
    created = h.create(
        "orders",
        runtime="FLINK-1_18",
        ApplicationDescription="Orders",
        ApplicationConfiguration={**given, **simple, "VpcConfigurations": [VPC]},
        CloudWatchLoggingOptions=[{"LogStreamARN": STREAM + "a"}],
    )
    flink["ParallelismConfiguration"]["CurrentParallelism"] = 6
    expected = {
        **{f"{name}Description": value for name, value in simple.items()},
        "FlinkApplicationConfigurationDescription": {f"{name}Description": value for name, value in flink.items()},
        "ApplicationCodeConfigurationDescription": {"CodeContentType": "PLAINTEXT", "CodeContentDescription": {"TextContent": text}},
        "EnvironmentPropertyDescriptions": {"PropertyGroupDescriptions": groups["PropertyGroups"]},
        "VpcConfigurationDescriptions": [{**VPC, "VpcConfigurationId": "1.1", "VpcId": "vpc-00000000"}],
    }
    expect(created["ApplicationConfigurationDescription"], expected)
    expect([created[key] for key in ["RuntimeEnvironment", "ServiceExecutionRole", "ApplicationDescription"]], ["FLINK-1_18", h.ROLE, "Orders"])
    expect(h.client(region_name="us-west-2").describe_application(**APP)["ApplicationDetail"], created)


def each_change_needs_and_creates_a_version():
    first_token = h.describe("orders")["ConditionalToken"]
    added = api.add_application_cloud_watch_logging_option(**APP, ConditionalToken=first_token, CloudWatchLoggingOption={"LogStreamARN": STREAM + "b"})
    expect(h.finish("orders", added)["Operation"], "AddApplicationCloudWatchLoggingOption")
    expect([it["CloudWatchLoggingOptionId"] for it in added["CloudWatchLoggingOptionDescriptions"]], ["1.1", "2.2"])
    for stale in [{"ConditionalToken": first_token}, {"CurrentApplicationVersionId": 1}, {"CurrentApplicationVersionId": 3}, {"ConditionalToken": "x"}]:
        refused("ConcurrentModificationException", "", api.update_application, **APP, **stale)
    refused("InvalidArgumentException", "ConditionalToken", api.update_application, **APP)
    api.delete_application_cloud_watch_logging_option(**APP, CurrentApplicationVersionId=2, CloudWatchLoggingOptionId="1.1")
    api.delete_application_vpc_configuration(**APP, CurrentApplicationVersionId=3, VpcConfigurationId="1.1")
    refused("ResourceNotFoundException", "1.1", api.delete_application_vpc_configuration, **APP, CurrentApplicationVersionId=4, VpcConfigurationId="1.1")
    vpc = api.add_application_vpc_configuration(**APP, CurrentApplicationVersionId=4, VpcConfiguration=VPC)
    expect(vpc["VpcConfigurationDescription"]["VpcConfigurationId"], "5.1")
    logging = [{"CloudWatchLoggingOptionId": "2.2", "LogStreamARNUpdate": STREAM + "c"}]
    updated = api.update_application(**APP, CurrentApplicationVersionId=5, RuntimeEnvironmentUpdate="FLINK-2_2", CloudWatchLoggingOptionUpdates=logging)
    detail = updated["ApplicationDetail"]
    expect([detail["ApplicationVersionId"], detail["ApplicationStatus"], detail["RuntimeEnvironment"]], [6, "READY", "FLINK-2_2"])
    expect(detail["CloudWatchLoggingOptionDescriptions"], [{"CloudWatchLoggingOptionId": "2.2", "LogStreamARN": STREAM + "c"}])
    expect(api.describe_application_version(**APP, ApplicationVersionId=1)["ApplicationVersionDetail"]["RuntimeEnvironment"], "FLINK-1_18")


def tags_and_the_maintenance_window_create_no_version():
    resource = {"ResourceARN": f"{h.ARN}:application/orders"}
    api.tag_resource(**resource, Tags=[{"Key": "team", "Value": "a"}, {"Key": "old"}])
    api.tag_resource(**resource, Tags=[{"Key": "team", "Value": "b"}])
    api.untag_resource(**resource, TagKeys=["old", "unknown"])
    refused("TooManyTagsException", "50", api.tag_resource, **resource, Tags=[{"Key": str(it)} for it in range(50)])
    refused("InvalidArgumentException", "reserved", api.tag_resource, **resource, Tags=[{"Key": "aws:a"}])
    expect(api.list_tags_for_resource(**resource)["Tags"], [{"Key": "team", "Value": "b"}])
    window = {"ApplicationMaintenanceWindowStartTimeUpdate": "20:15"}
    api.update_application_maintenance_configuration(**APP, ApplicationMaintenanceConfigurationUpdate=window)
    detail = h.describe("orders")
    expect([detail["ApplicationVersionId"], detail["ApplicationMaintenanceConfigurationDescription"]["ApplicationMaintenanceWindowEndTime"]], [6, "04:15"])


def code_can_come_later():
    s3 = h.bucket()
    h.create("shop-empty")
    refused("InvalidApplicationConfigurationException", "code", api.start_application, ApplicationName="shop-empty")
    location = {"BucketARNUpdate": h.BUCKET_ARN, "FileKeyUpdate": "app one.jar"}
    code = {"CodeContentTypeUpdate": "ZIPFILE", "CodeContentUpdate": {"S3ContentLocationUpdate": location}}
    refused("InvalidArgumentException", "app one.jar", h.update, name="shop-empty", ApplicationCodeConfigurationUpdate=code)
    s3.put_object(Bucket=h.BUCKET, Key="app one.jar", Body=b"not a jar yet")
    configuration = h.update("shop-empty", ApplicationCodeConfigurationUpdate=code)["ApplicationDetail"]["ApplicationConfigurationDescription"]
    described = configuration["ApplicationCodeConfigurationDescription"]["CodeContentDescription"]
    expect(described, {"S3ApplicationCodeLocationDescription": {"BucketARN": h.BUCKET_ARN, "FileKey": "app one.jar"}})


def lists_have_pages():
    h.create("a")

    def pages(operation, member, key, size, **parameters):
        paginator = api.get_paginator(operation).paginate(**parameters, PaginationConfig={"PageSize": size})
        return [[item[key] for item in page[member]] for page in paginator]

    expect(pages("list_applications", "ApplicationSummaries", "ApplicationName", 2), [["a", "orders"], ["shop-empty"]])
    expect(pages("list_application_versions", "ApplicationVersionSummaries", "ApplicationVersionId", 3, **APP), [[6, 5, 4], [3, 2, 1]])
    expect(pages("list_application_operations", "ApplicationOperationInfoList", "OperationId", 4, **APP), [["6", "5", "4", "3"], ["2", "1"]])


def roles_apply():
    viewer, limited = h.client("viewer"), h.client("limited")
    described = viewer.describe_application(**APP)["ApplicationDetail"]["ApplicationConfigurationDescription"]
    expect(described["EnvironmentPropertyDescriptions"]["PropertyGroupDescriptions"][0]["PropertyMap"], {"topic": "******"})
    refused("AccessDeniedException", "", viewer.start_application, **APP)
    refused("AccessDeniedException", "", viewer.tag_resource, ResourceARN=f"{h.ARN}:application/orders", Tags=[{"Key": "a"}])
    refused("AccessDeniedException", "", limited.describe_application, **APP)
    expect([it["ApplicationName"] for it in limited.list_applications()["ApplicationSummaries"]], ["shop-empty"])
    url = api.create_application_presigned_url(**APP, UrlType="FLINK_DASHBOARD_URL")["AuthorizedUrl"]
    browser = urllib.request.build_opener(urllib.request.HTTPCookieProcessor(CookieJar()))
    with browser.open(url, timeout=60) as page:
        assert page.url.endswith("/ui/applications/orders"), page.url


def mistakes_are_named():
    invalid, unsupported, missing = "InvalidArgumentException", "UnsupportedOperationException", "ResourceNotFoundException"
    refused("ResourceInUseException", "orders", h.create, name="orders")
    refused("ResourceInUseException", "READY", api.stop_application, **APP)
    refused("ResourceInUseException", "READY", api.create_application_snapshot, **APP, SnapshotName="s")
    refused("ResourceInUseException", "READY", api.rollback_application, **APP, CurrentApplicationVersionId=6)
    refused(missing, "nothing", api.describe_application, ApplicationName="nothing")
    refused(missing, "99", api.describe_application_version, **APP, ApplicationVersionId=99)
    refused(missing, "x", api.describe_application_operation, **APP, OperationId="x")
    refused(invalid, "CreateTimestamp", api.delete_application, **APP, CreateTimestamp=1)
    refused(invalid, "SnapshotName", api.start_application, **APP, RunConfiguration=h.restore("RESTORE_FROM_CUSTOM_SNAPSHOT"))
    refused(invalid, "ApplicationName: must match", api.describe_application, ApplicationName="../a")
    refused(invalid, "Limit: must be from 1 to 50", unchecked.list_application_versions, **APP, Limit=0)
    refused(invalid, "NextToken", api.list_application_snapshots, **APP, NextToken="x")
    refused(invalid, "ServiceExecutionRole", unchecked.create_application, ApplicationName="b", RuntimeEnvironment="FLINK-1_20")
    refused("InvalidRequestException", "Limit", api.list_applications, Limit=51)
    refused(unsupported, "SQL-1_0", h.create, name="b", runtime="SQL-1_0")
    refused(unsupported, "INTERACTIVE", h.create, name="b", ApplicationMode="INTERACTIVE")
    expect(h.describe("orders")["ApplicationVersionId"], 6)


def every_operation_of_the_model_is_known():
    for method, operation in api.meta.method_to_api_mapping.items():
        is_unsupported = any(part in operation for part in ["Input", "Output", "ReferenceDataSource"])
        if is_unsupported:
            refused("UnsupportedOperationException", operation, getattr(unchecked, method))
        elif operation not in ["ListApplications", "ListSnapshots"]:
            refused("InvalidArgumentException", "missing field", getattr(unchecked, method))


settings_are_returned_exactly()
each_change_needs_and_creates_a_version()
tags_and_the_maintenance_window_create_no_version()
code_can_come_later()
lists_have_pages()
roles_apply()
mistakes_are_named()
every_operation_of_the_model_is_known()
