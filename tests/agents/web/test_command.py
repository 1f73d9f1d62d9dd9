"""``kv web`` on the command line, and the files that it ships."""

import subprocess

import pytest

from kvagents.framework.cli.page import Page
from kvagents.web.assets import STATIC, Assets
from tests.agents.web.server import WebProcess, place


@pytest.mark.parametrize(
    ("words", "says"),
    [
        (("--listen", "0.0.0.0:0"), "needs HTTPS"),
        (("--listen", "unix:/x"), "HOST:PORT"),
        (("--keyfile", "k"), "--certfile"),
    ],
)
def test_options_that_cannot_work_are_refused_in_one_line(kv, words, says):
    done = kv("web", *words)
    assert (done.code, done.err.count("\n")) == (2, 1)
    assert says in done.err


def test_the_service_gets_the_options_with_absolute_files(kv, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    options = ("--host", "home.example", "--certfile", "web.pem")
    (unit,) = kv("--format", "json", "web", "install", "--user", *options, "--dry-run").json["files"].values()
    assert f"-m kvnode web --host home.example --certfile {tmp_path}/web.pem --data " in unit


def test_the_page_of_another_package_is_served_without_its_python(tmp_path):
    for name in ("__init__.py", "page.js"):
        (tmp_path / name).write_text("")
    assets = Assets({"boiler": Page('<Boiler">', str(tmp_path / "__init__.py"))})
    assert [name for name in assets.files if "boiler" in name] == ["pages/boiler/page.js"]
    assert b"&lt;Boiler" in assets.index.data
    assert assets.version != Assets({}).version


@pytest.mark.proof
@pytest.mark.needs("npm")
def test_the_bundled_libraries_match_the_lock_file(tmp_path):
    subprocess.run(["bash", STATIC.parent / "vendor/build.sh", tmp_path], check=True)
    built, shipped = (
        {file.name: file.read_bytes() for file in [package / "lucide.json", *package.glob("static/vendor/*")]}
        for package in (tmp_path, STATIC.parent)
    )
    assert built == shipped


@pytest.mark.integration
def test_a_page_behind_a_proxy_asks_for_a_login_in_an_open_cluster(node, tmp_path):
    with WebProcess(node.address, "--host", "home.example", folder=tmp_path) as web:
        for host in ("home.example", "localhost"):
            assert web.ask("GET", place("home.door"), headers={"Host": host}).status == 401
            assert web.ask("POST", "batch", {"writes": [{"path": "a", "value": 1}]}, {"Host": host}).status == 401
