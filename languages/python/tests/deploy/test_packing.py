"""Archives and requirements files. No service runs."""

import os
import stat
import zipfile

import pytest
from deploy.files import write_wheel

from weir.deploy import DeployError, install, pack
from weir.deploy.requirements import read_requirements


def test_the_hash_depends_only_on_names_and_content(tmp_path):
    code = tmp_path / "code"
    (code / "__pycache__").mkdir(parents=True)
    (code / "a.py").write_text("A = 1")

    def digest():
        return pack.artifact(pack.pack_files([code], tmp_path)[0])["sha256"]

    before = digest()
    os.utime(code / "a.py", (0, 0))
    (code / "__pycache__" / "a.pyc").write_text("")
    (code / ".env").write_text("")
    assert digest() == before
    (code / "a.py").write_text("A = 2")
    assert digest() != before


def test_too_much_code_is_refused(tmp_path, monkeypatch):
    monkeypatch.setattr(pack, "PACKED_BYTES_MAX", 1000)
    (tmp_path / "model.bin").write_bytes(os.urandom(2000))
    with pytest.raises(DeployError, match=r"the largest is .*model\.bin"):
        pack.pack_files([tmp_path / "model.bin"], tmp_path)


@pytest.mark.parametrize(
    ("name", "mode", "size", "message"),
    [("../up.py", 0, 1, "outside"), ("..\\up.py", 0, 1, "outside"), ("link", stat.S_IFLNK, 1, "symbolic link"), ("big", 0, 2000, "more than")],
)
def test_an_unsafe_archive_is_refused(tmp_path, monkeypatch, name, mode, size, message):
    monkeypatch.setattr(install, "UNPACKED_BYTES_MAX", 1000)
    member = zipfile.ZipInfo(name)
    member.external_attr = mode << 16
    with zipfile.ZipFile(tmp_path / "a.zip", "w") as archive:
        archive.writestr(member, "x" * size)
    with pytest.raises(DeployError, match=message):
        install.unpack(tmp_path / "a.zip", tmp_path / "target")
    assert os.listdir(tmp_path) == ["a.zip"]


def test_requirements_lose_their_local_paths(tmp_path):
    wheel = write_wheel(tmp_path / "more" / "dist", "own", "")
    (tmp_path / "more" / "base.txt").write_text(f"dist/{wheel.name} ; python_version >= '3'\n")
    (tmp_path / "r.txt").write_text("# pinned\r\nfirst==1 \\\r\n  --hash=sha256:00 # why\r\n-r more/base.txt\r\n", encoding="utf-16")
    requirements = read_requirements(tmp_path / "r.txt", None)
    assert [line.split() for line in requirements.lines] == [["first==1", "--hash=sha256:00"], [f"./{wheel.name}", ";", "python_version", ">=", "'3'"]]
    assert requirements.packages == {wheel.name: wheel}


@pytest.mark.parametrize(("line", "message"), [("-e .", "line 1: task managers cannot"), ("./a.whl", "does not exist"), ("-r r.txt", "include each other")])
def test_unusable_requirements_are_refused(tmp_path, line, message):
    (tmp_path / "r.txt").write_text(line)
    with pytest.raises(DeployError, match=message):
        read_requirements(tmp_path / "r.txt", None)
