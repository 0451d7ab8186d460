"""The Dockerfile, the Compose file and the manual's workflow, as far as they go without Docker."""
import json
import os
import subprocess

import pytest
import transcript
from commands import make_variable, run, succeed
from packages.installers import tool
from pgserver import TOP

pytestmark = pytest.mark.long("packages")

SUPERSEDED = """
    CREATE EXTENSION fence;
    SET search_path = fence;
    SELECT 'version: ' || fence_version();
    SELECT fence_acquire('n', 'k') ->> 'writer' AS old \\gset
    SELECT fence_depose('n', 'k');
    SELECT fence_acquire('n', 'k');
    SELECT fenced_append('n', 'k', 1, :'old', 1, 'late');"""


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can make an empty Debian")
def test_the_image_has_the_extension_and_no_compiler():
    done = subprocess.run([TOP / "regress/packages/build-image", SUPERSEDED], text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
    end = done.stdout[-6000:]
    assert done.returncode == 0, end
    [version] = make_variable("VERSION")
    assert "compiler: none\n" in end and f"version: {version}\n" in end and "ERROR:  ZF001" in end


def test_compose_builds_the_dockerfile_and_publishes_only_on_loopback():
    config = succeed(tool("docker-compose"), "--file", "compose.yaml", "config", "--format=json")
    [service] = json.loads(config)["services"].values()
    assert TOP.joinpath(service["build"]["context"], service["build"]["dockerfile"]).samefile(
        TOP / "Dockerfile")
    assert [port["host_ip"] for port in service["ports"]] == ["127.0.0.1"]


def test_the_workflow_in_the_manual_passes_actionlint(tmp_path):
    page = (TOP / "docs/guide/testing.md").read_text()
    [workflow] = [text for language, text in transcript.BLOCK.findall(page) if language == "yaml"]
    for text, status in (workflow, 0), (workflow.replace("services:", "service:"), 1):
        (tmp_path / "test.yml").write_text(text)
        result, said = run(tool("actionlint"), tmp_path / "test.yml")
        assert result == status, said
