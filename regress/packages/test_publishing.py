"""Everything before an upload, with a trial address in a copy of the repository."""
import json
import re
import shutil
import sys
import tarfile
import zipfile
from xml.etree import ElementTree

import pytest
from packages.installers import TARBALL, VERSION, run, tool
from pgserver import TOP

pytestmark = pytest.mark.long("packages")

ADDRESS = "https://example.org/Trial/fence"
MAINTAINER = "L'équipe Fence <trial@example.org>"
MODULE = "example.org/Trial/fence/client/go"
TAG = f"v{VERSION}"
WORKFLOW = TOP / ".github/workflows/ci.yml"


def set_address(clone, *arguments, fails=False):
    return run(clone / "packaging/set-address", *arguments, cwd="/", fails=fails)


def changes(clone):
    return run("git", "diff", cwd=clone)


@pytest.fixture
def clone(repository, folder):
    run("git", "clone", "-q", repository, ".", cwd=folder)
    return folder


@pytest.fixture(scope="module")
def trial(repository, outside):
    run("git", "clone", "-q", repository, "trial", cwd=outside)
    set_address(outside / "trial", ADDRESS, MAINTAINER)
    return outside / "trial"


@pytest.fixture(scope="module")
def built(trial):
    """No compiled file holds the address, so any program stands in for them here."""
    static, library = "build/static/fence", "build/platforms/linux-x64/sqlite/fence.so"
    for path in static, library:
        run("install", "-D", shutil.which("true"), path, cwd=trial)
    run("make", "MAKE=true", "--assume-old=build/sqlite-source/sqlite3.c", "PLATFORMS=linux-x64",
        "LICENSES=LICENSE", f"PYTHON={sys.executable}", "package-clients", "package-command",
        "package-pgxn", cwd=trial)
    return trial / "build/packages"


def test_the_address_can_be_changed_and_set_again(clone, trial):
    set_address(clone, "https://old.example.org/a/b", "B <b@example.org>", "--group=org.example.b")
    assert "<groupId>org.example.b<" in (clone / "docs/guide/spring.md").read_text()
    for spelling in ADDRESS, f"{ADDRESS}/", f"{ADDRESS}.git", ADDRESS.replace("org", "ORG"):
        set_address(clone, spelling, MAINTAINER)
        assert changes(clone) == changes(trial)


def test_bad_input_changes_nothing(clone):
    for address in ("", "example.org/a/b", "http://example.org/a/b", "https://example.org/a",
                    "https://example.org/a/..", "https://me@example.org/a/b", f"{ADDRESS}#readme",
                    f"{ADDRESS}/tree/main", f"{ADDRESS} b"):
        assert "is not an address" in set_address(clone, address, MAINTAINER, fails=True)
    for maintainer in "", "A", "a@example.org", "A & B <a@example.org>":
        assert "is not a maintainer" in set_address(clone, ADDRESS, maintainer, fails=True)
    for group in "--group=", "--group=fencedb", "--group=a.b c":
        assert "is not a Maven group" in set_address(clone, ADDRESS, MAINTAINER, group, fails=True)
    assert changes(clone) == ""

    (clone / "client/java/pom.xml").write_text("<project/>")
    before = changes(clone)
    assert "pom.xml needs exactly one line" in set_address(clone, ADDRESS, MAINTAINER, fails=True)
    assert changes(clone) == before


def test_only_the_versions_tag_at_the_projects_address_publishes(clone, trial):
    def decide(tree, tag=TAG, repository=ADDRESS, fails=False):
        return run("packaging/may-publish", tag, repository, cwd=tree, fails=fails)

    assert decide(trial) == "publish=yes\n"
    assert f"needs {TAG}." in decide(trial, tag=f"{TAG}-rc1", fails=True)
    assert decide(trial, repository=f"{ADDRESS}-fork").endswith("publish=no\n")
    (clone / "packaging/address.mk").write_text("ADDRESS :=\n")
    assert re.search(r"is not set.*\npublish=no\n", decide(clone))
    (clone / "packaging/address.mk").write_text(f"ADDRESS := {ADDRESS}\n")
    assert "was not applied" in decide(clone, fails=True)


def test_the_workflow_passes_actionlint():
    run(tool("actionlint"), WORKFLOW, cwd=TOP)


def test_every_job_with_credentials_waits_for_the_checks_and_is_documented():
    text = WORKFLOW.read_text()
    jobs = pytest.importorskip("yaml").safe_load(text)["jobs"]
    uploads = {name: (job["needs"], job.get("if")) for name, job in jobs.items()
               if re.search(r"secrets\.|'write'", str(job))}
    assert uploads == dict.fromkeys(["pypi", "npm", "maven", "pgxn", "image", "go"],
                                    ("packages", "needs.packages.outputs.publish == 'yes'"))
    assert "check" in jobs["packages"]["needs"]
    for secret in re.findall(r"secrets\.(\w+)", text):
        assert f"`{secret}`" in (TOP / "CONTRIBUTING.md").read_text()


def test_the_compiled_wheels_pass_twine(packages):
    run(tool("twine", "twine"), "check", "--strict", *packages.glob("*.whl"), cwd=packages)


def metadata(wheel):
    return zipfile.Path(wheel, f"{wheel.name.split('-py3')[0]}.dist-info/METADATA").read_text()


def packed(tarball, name):
    with tarfile.open(tarball) as archive:
        return archive.extractfile(f"package/{name}").read().decode()


def for_pgxn(built, name):
    return zipfile.Path(built / f"fence-{VERSION}.zip", f"fence-{VERSION}/{name}").read_text()


def test_the_wheels_have_the_address_and_pass_twine(built):
    wheels = list(built.glob("*.whl"))
    assert [f"Project-URL: Homepage, {ADDRESS}\n" in metadata(one) for one in wheels] == [True] * 3
    run(tool("twine", "twine"), "check", "--strict", *wheels, cwd=built)


@pytest.mark.parametrize("name", ["fencedb", "fencedb-cli"])
def test_an_npm_package_names_the_repository_as_provenance_requires(built, name):
    manifest = json.loads(packed(built / f"{name}-{VERSION}.tgz", "package.json"))
    assert manifest["repository"]["url"] == f"git+{ADDRESS}.git"


def test_the_workflow_leaves_each_npm_package_for_approval(built):
    """The job's own command, as a dry run without a network."""
    job = pytest.importorskip("yaml").safe_load(WORKFLOW.read_text())["jobs"]["npm"]
    for name in job["strategy"]["matrix"]["package"]:
        command = job["steps"][-1]["run"].replace("${{ matrix.package }}", name)
        said = run("bash", "-ec", command, cwd=built, GITHUB_REF_NAME=TAG,
                   npm_config_dry_run="true", npm_config_offline="true",
                   npm_config_update_notifier="false")
        assert f"+ {name}@{VERSION} (staged)" in said


def test_the_packaged_readme_links_to_the_files_of_the_tag(built, trial):
    readme, code = packed(built / TARBALL, "README.md"), re.compile(r"```.*?```", re.S)
    assert readme == for_pgxn(built, "README.md")
    assert readme in metadata(built / f"fencedb-{VERSION}-py3-none-any.whl")
    assert code.findall(readme) == code.findall((trial / "README.md").read_text())
    prose = code.sub("", readme)
    assert re.findall(r'(?:\]\(|\]: |src="|href=")(?!https://).*', prose) == []
    links = re.findall(rf"(!?)\[[^]]*\]\({ADDRESS}/(\w+)/{TAG}/([^)#]*)", prose)
    assert {link[:2] for link in links} == {("!", "raw"), ("", "blob")}
    assert [path for _, _, path in links if not (path and (trial / path).exists())] == []


def test_meta_json_passes_the_validator_of_pgxn(built, folder):
    meta = json.loads(for_pgxn(built, "META.json"))
    assert (meta["maintainer"], meta["resources"]["repository"]["web"]) == (MAINTAINER, ADDRESS)
    validator = tool("pgxn_meta", "pgxn-meta")
    for fault in {}, {"license": "none such"}:
        (folder / "META.json").write_text(json.dumps(meta | fault))
        run(validator, "META.json", cwd=folder, fails=bool(fault))


@pytest.fixture
def gpg(folder):
    yield lambda *arguments: run("gpg", "--homedir", folder, "--batch", "--passphrase=trial",
                                 "--pinentry-mode=loopback", *arguments, cwd=folder)
    run("gpgconf", "--homedir", folder, "--kill", "gpg-agent", cwd=folder)


def test_maven_builds_and_signs_what_central_requires(trial, gpg, folder):
    """Central has no offline check. `verify` ends before the phase that uploads."""
    gpg("--quick-generate-key", MAINTAINER, "rsa2048")
    run("mvn", "-B", "-ntp", "-f", "client/java", "-P", "central", "verify",
        "org.apache.maven.plugins:maven-help-plugin:3.5.1:effective-pom",
        f"-Doutput={folder}/poms.xml", cwd=trial,
        MAVEN_GPG_KEY=gpg("--armor", "--export-secret-keys"), MAVEN_GPG_PASSPHRASE="trial")
    poms = ElementTree.parse(folder / "poms.xml").getroot()
    assert len(poms) == 3
    for pom in poms:
        def field(path):
            return pom.findtext(path, namespaces={"": "http://maven.apache.org/POM/4.0.0"})

        assert [field(path) for path in ("groupId", "url", "scm/url", "scm/connection")] == [
            "org.example.trial", ADDRESS, ADDRESS, f"scm:git:{ADDRESS}.git"]
        for path in ("name", "description", "licenses/license/name", "licenses/license/url",
                     "developers/developer/name", "developers/developer/email"):
            assert field(path), path
        jars = [] if field("packaging") == "pom" else [".jar", "-sources.jar", "-javadoc.jar"]
        for ending in ".pom", *jars:
            file = f"{field('build/directory')}/{field('artifactId')}-{VERSION}{ending}"
            gpg("--verify", f"{file}.asc", file)


@pytest.mark.parametrize("path", [MODULE, "fencedb"], ids=["new", "released"])
def test_a_go_program_imports_the_module_by_either_path(trial, folder, path):
    def go(*arguments, cwd=folder):
        return run("go", *arguments, cwd=cwd, GOPROXY="off")

    module = trial / "client/go"
    assert go("list", "-m", cwd=module) == f"{MODULE}\n"
    (folder / "main.go").write_text(f'package main; import ("fmt"; "{path}");'
                                    " func main() { fmt.Print(fencedb.SQLEdition()) }")
    go("mod", "init", "app")
    go("mod", "edit", f"-require={path}@v0.0.0", f"-replace={path}={module}")
    go("mod", "tidy")
    go("vet", path)
    assert "fence_acquire" in go("run", ".")


def test_the_changed_files_pass_the_projects_own_checks(trial):
    run(sys.executable, "-m", "pytest", "-c", "regress/pytest.ini", "regress/docs/test_manual.py",
        "regress/support/test_lint.py", "-k", "test_manual or version or released", cwd=trial)
