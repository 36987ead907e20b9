"""A changed function must not meet state that its old results have built."""

import pytest
from deploy.files import feed, tables

ALLOW = "execution.state-recovery.allow-changed-functions"
MODULE = """import weir
{other}
@weir.udf
def bucket(n: int) -> int:
    return n // {width}

@weir.udf
def key(n: int) -> int:
    return n % {keys}
"""
SCRIPT = """SET 'python.files' = 'buckets.py';
CREATE TEMPORARY FUNCTION bucket AS 'buckets.bucket' LANGUAGE PYTHON;
CREATE TEMPORARY FUNCTION key_of AS 'buckets.key' LANGUAGE PYTHON;
CREATE TABLE histogram (b BIGINT, n BIGINT) WITH ('connector' = 'blackhole');
INSERT INTO histogram SELECT bucket(n), COUNT(*) FROM (SELECT COUNT(*) AS n FROM numbers GROUP BY key_of(id)) GROUP BY bucket(n);
"""


@pytest.mark.long
def test_only_a_changed_function_with_updating_input_is_refused(service, tmp_path):
    feed(tmp_path / "in", range(20))
    (tmp_path / "job.sql").write_text(tables(tmp_path, "unused INT", watch=True) + SCRIPT)

    def deploy(*flags, width=2, keys=3, other=""):
        (tmp_path / "buckets.py").write_text(MODULE.format(width=width, keys=keys, other=other))
        return service.run("app", "deploy", tmp_path / "job.sql", "--name=histogram", *flags, check=False)

    assert deploy().returncode == 0
    try:
        for flags in ([], ["--allow-non-restored-state"]):
            refused = deploy(*flags, width=5)
            assert refused.returncode == 1
            for part in ("code of function 'bucket'", "operator 'GroupAggregate", f"`{ALLOW}: true`"):
                assert part in refused.stderr
        assert "code of function 'bucket'" in deploy("--dry-run", keys=4).stderr
        accepted = deploy("--dry-run", other="# A comment.")
        assert accepted.returncode == 0, accepted.stderr
        allowed = deploy(f"--set={ALLOW}=true", width=5)
        assert allowed.returncode == 0, allowed.stderr
    finally:
        service.run("app", "delete", "histogram")
