"""The Java client's packages. docs/test_spring_guide.py runs the jars."""
import zipfile

import pytest
from packages.installers import VERSION

pytestmark = pytest.mark.long("packages")


@pytest.mark.parametrize("artifact, name", [("fence-core", "fencedb/Fence"),
                                            ("fence-spring-boot", "fencedb/spring/Fenced")])
def test_a_jar_comes_with_its_sources_its_javadoc_and_its_poms(packages, artifact, name):
    for kind, ending in ("", "class"), ("-sources", "java"), ("-javadoc", "html"):
        with zipfile.ZipFile(packages / f"{artifact}-{VERSION}{kind}.jar") as jar:
            assert any(path.endswith(f"{name}.{ending}") for path in jar.namelist())
    for pom in artifact, "fence-parent":
        assert f"<artifactId>{pom}<" in (packages / f"{pom}-{VERSION}.pom").read_text()
