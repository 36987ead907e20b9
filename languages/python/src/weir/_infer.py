"""Schema inference."""

from collections.abc import Mapping

from ._target import Setting, StrPath, flags, run_binary


def infer(source: StrPath, name: str | None = None, *, options: Mapping[str, Setting] | None = None, sample_mib: int | None = None) -> str:
    """A CREATE TABLE statement for a path, `s3://BUCKET/PATH`, `kafka://HOST:PORT/TOPIC` or `kinesis://STREAM`.

    The source is sampled from this machine. `options` are table options, which take precedence over inferred ones.
    """
    stdout, _, error = run_binary(["infer"], flags(name=name, option=options, sample_mib=sample_mib), [source])
    if error is not None:
        raise error
    return stdout.decode()
