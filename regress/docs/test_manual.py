"""What holds for every page: links resolve, and examples are run."""
import re

import pytest
import sources
import transcript
from docs import psql_session

pytestmark = pytest.mark.quick

MARKDOWN = [transcript.TOP / path for path in sources.files(".md")]
# Examples that a test of their own runs: test_guides.py, client/test_client.py, client/test_cli.py,
# client/go/test_go.py, test_readme.py, test_tutorial.py, test_testing_guide.py,
# packages/test_container.py, test_schema_tools.py, test_sql_migrators.py, test_supabase.py,
# test_troubleshooting.py, test_several_hosts.py, test_django_guide.py, test_fastapi_guide.py,
# test_node_frameworks.py, test_spring_guide.py, test_examples_feed.py.
RUN_ELSEWHERE = {"cpp.md": {"cpp", "console"}, "cli.md": {"console"}, "go.md": {"go"},
                 "tutorial.md": {"python"}, "testing.md": {"js", "python", "yaml"},
                 "stalls.md": {"python"}, "feed.md": {"pgsql"},
                 "schema-tools.md": {"js", "python", "ruby", "yaml"}, "supabase.md": {"pgsql"},
                 "troubleshooting.md": {"pgsql"}, "failover.md": {"go"},
                 "monitoring.md": {"pgsql"},  # through client/monitored.py
                 "django.md": {"python"}, "fastapi.md": {"python"},
                 "nestjs.md": {"diff", "ts"}, "fastify.md": {"diff", "ts"},
                 "spring.md": {"diff", "java", "properties", "xml"}}


def each(pages):
    return pytest.mark.parametrize("page", pages,
                                   ids=lambda path: str(path.relative_to(transcript.TOP)))


def anchors(page):
    headings = re.findall(r"^#+ (.*)$", page.read_text(encoding="utf-8"), re.M)
    return {re.sub(r"[^\w\- ]", "", heading).strip().lower().replace(" ", "-")
            for heading in headings}


@each(MARKDOWN)
def test_every_link_resolves(page):
    dead = []
    for path, anchor in re.findall(r"\]\(([^)#:]*)(?:#([^)]*))?\)", page.read_text("utf-8")):
        target = page.parent / path if path else page
        if not target.exists() or (anchor and anchor not in anchors(target)):
            dead.append(f"{path}#{anchor}")
    assert dead == []


def test_the_readme_leads_to_every_page():
    indexes = [transcript.TOP / folder / "README.md"
               for folder in ("", "docs", "docs/reference", "docs/internals")]
    linked = {index.parent / path for index in indexes
              for path in re.findall(r"\]\(([^)#:]+)", index.read_text(encoding="utf-8"))}
    assert set(transcript.PAGES[1:]) - linked == set()


def test_every_page_that_the_source_names_exists():
    for path in sources.files(".cc", ".h", ".py", ".sql", ".mk"):
        if not path.startswith("migrations/"):  # released scripts never change
            for page in re.findall(r"docs/[\w/-]+\.md", (transcript.TOP / path).read_text("utf-8")):
                assert (transcript.TOP / page).exists(), path


@each(transcript.PAGES)
def test_every_example_is_run(page):
    text = page.read_text(encoding="utf-8")
    run = {session.line for session in transcript.sessions(page) + psql_session.sessions(page)}
    # test_sql_examples.py runs sql, and test_readme.py checks the make targets of sh.
    accepted = {"sql", "sh", "text"} | RUN_ELSEWHERE.get(page.name, set())
    assert [block[0] for block in transcript.BLOCK.finditer(text) if block[1] not in accepted
            and not re.match(r"(#|//) (leader|scheduler|member|request|pay|nightly|billing"
                             r"|keys|fence-setup)\.", block[2])
            and text.count("\n", 0, block.start()) + 1 not in run] == []
