"""The page in Safari's engine."""

import subprocess
import sys

import pytest

pytestmark = [pytest.mark.integration, pytest.mark.proof, pytest.mark.timeout(600)]


@pytest.mark.needs("WebKitWebDriver", "xvfb-run", "dbus-run-session", "unshare", "ip")
def test_the_views_a_sheet_and_a_switch_work_with_and_without_websockets():
    apart = ["unshare", "--net", "--pid", "--fork", "--mount-proc", "--kill-child"]
    subprocess.run([*apart, sys.executable, "-m", "tests.agents.web.proof.webkit_tour"], check=True)
