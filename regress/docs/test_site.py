"""`make docs`: what fails its build, and the site in a browser, served from a sub-path."""
import functools
import http.server
import json
import os
import re
import shutil
import threading

import pytest
from commands import BUILD, run, succeed
from pgserver import TOP
from program import LONGEST, wait_until

SITE = TOP / BUILD / "site"
PYTHON = TOP / BUILD / "docs-tools/bin/python"
PHONE, DESKTOP = 390, 1366
# Measures a page in a frame of some width, without its scripts, which would double the time.
LAYOUT = """
const [src, width, done] = arguments;
const frame = Object.assign(document.createElement('iframe'),
                            { src, width, height: 800, sandbox: 'allow-same-origin' });
frame.onload = () => {
  const page = frame.contentDocument;
  const measure = (element) => {
    const range = page.createRange();  // a cell itself is as high as its row
    range.selectNodeContents(element);
    return { text: element.textContent, hidden: element.scrollWidth - element.clientWidth,
             width: element.clientWidth, height: range.getBoundingClientRect().height };
  };
  const all = (selector) => [...page.querySelectorAll(`article ${selector}`)].map(measure);
  done({ hidden: page.documentElement.scrollWidth - page.documentElement.clientWidth,
         tables: all('table'), cells: all('td'), programs: all('pre > code') });
  frame.remove();
};
document.body.append(frame);
"""
# For the left and the right edge of a screenshot: whether it differs from the background's colour.
SHADED_EDGES = """
const [png, done] = arguments;
const image = Object.assign(new Image(), { src: `data:image/png;base64,${png}` });
image.onload = () => {
  const canvas = new OffscreenCanvas(image.width, image.height).getContext('2d');
  canvas.drawImage(image, 0, 0);
  const red = (x) => canvas.getImageData(x, 4, 1, 1).data[0];  // above the first row's text
  done([3, image.width - 4].map((x) => Math.abs(red(x) - red(image.width / 2)) > 30));
};
"""

pytestmark = [pytest.mark.long, pytest.mark.skipif(
    not PYTHON.exists(), reason="MkDocs is not installed; `scripts/deps docs` needs micromamba")]


@pytest.fixture
def build_with(tmp_path):
    """Builds a manual of two pages with the real configuration, and with some files changed."""
    def build(changes):
        shutil.copytree(TOP / "docs/site", tmp_path / "docs/site")
        files = {"docs/site/small.yml":
                 "INHERIT: mkdocs.yml\nnav: [README.md, docs/reference/go.md]",
                 "README.md": "# Home\n[a](docs/reference/go.md#a--b_ct-1) [b](example/)",
                 "docs/reference/go.md": "# Go\n## A & `b_c<T>`",
                 "generated/go.md": "## A & `b_c<T>`",
                 "example/README.md": "# Example\n[c](../.hidden/run.sh)",
                 ".hidden/run.sh": "echo '<b>'", **changes}
        for path, text in files.items():
            if text is not None:
                (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
                (tmp_path / path).write_text(text)
        return run(PYTHON, "-m", "mkdocs", "build", "-f", tmp_path / "docs/site/small.yml",
                   "-d", tmp_path / "site",
                   env={**os.environ, "FENCE_REFERENCES": str(tmp_path / "generated")})
    return build


def test_linked_files_are_included_and_not_searched(build_with, tmp_path):
    status, output = build_with({})
    assert status == 0, output
    site = tmp_path / "site"
    assert 'href="../hidden/run.sh.html"' in (site / "example/index.html").read_text()
    assert "&lt;b&gt;" in (site / "hidden/run.sh.html").read_text()
    assert (site / "hidden/run.sh").read_text() == "echo '<b>'"
    index = json.loads((site / "search/search_index.json").read_text())
    assert {entry["location"].partition("#")[0] for entry in index["docs"]} == {
        "index.html", "docs/reference/go.html", "example/index.html"}


@pytest.mark.parametrize("changes, complaint", [
    pytest.param({"README.md": "[a](gone.md)"}, "gone.md", id="link"),
    pytest.param({"README.md": "[a](docs/reference/go.md#gone)"}, "#gone", id="anchor"),
    pytest.param({".hidden/run.sh": None}, "run.sh", id="link of an included file"),
    pytest.param({"docs/not.listed.md": "# New"}, "not.listed.md",
                 id="page outside the navigation"),
    pytest.param({"generated/go.md": None}, "go.md is missing", id="generated reference")])
def test_a_fault_fails_the_build(build_with, changes, complaint):
    status, output = build_with(changes)
    assert status == 1 and complaint in output, output


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    """The address of the real site."""
    succeed("make", "-s", f"BUILD={BUILD}", "docs")
    root = tmp_path_factory.mktemp("www")
    (root / "manual").symlink_to(SITE)
    handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory=root)
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever).start()
        yield f"http://127.0.0.1:{server.server_port}/manual/"
        server.shutdown()


@pytest.fixture(scope="module")
def chromium():
    reason = "Chromium or Selenium is not installed; run `scripts/deps browser`"
    webdriver = pytest.importorskip("selenium.webdriver", reason=reason)
    if not shutil.which("chromedriver"):
        pytest.skip(reason)
    options = webdriver.ChromeOptions()
    for flag in ("--headless --disable-gpu --disable-quic --no-first-run --disable-sync"
                 " --disable-background-networking --disable-component-update"
                 " --window-size=1280,900").split():
        options.add_argument(flag)
    # A request to another host is logged, and goes nowhere.
    options.add_argument("--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1")
    if os.geteuid() == 0:
        options.add_argument("--no-sandbox")
    options.set_capability("goog:loggingPrefs", {"performance": "ALL"})
    service = webdriver.chrome.service.Service(shutil.which("chromedriver"))
    with webdriver.Chrome(service=service, options=options) as driver:
        yield driver


@pytest.fixture
def browser(chromium, site):
    """Fails the test if a page asks for anything outside the site, or for a file that it lacks."""
    yield chromium
    events = [json.loads(line["message"])["message"] for line in chromium.get_log("performance")]
    asked = {event["params"]["request"]["url"] for event in events
             if event["method"] == "Network.requestWillBeSent"}
    fetched = {re.split("[?#]", url)[0] for url in asked if not url.startswith("data:")}
    assert fetched and [url for url in fetched if not url.startswith(site)
                        or not (SITE / url.removeprefix(site)).exists()] == []


def search(browser, site, query):
    """A link for each page that is found, best first."""
    if not browser.current_url.startswith(site):  # each page that opens indexes the manual again
        browser.get(site)
    box = browser.find_element("name", "query")
    box.click()
    # Each keystroke starts a search, and those for the first letters are slow.
    browser.execute_script("arguments[0].value = arguments[1]", box, query[:-1])
    box.send_keys(query[-1])

    def results():
        """Each links to its page with the query, which tells them from an earlier search's."""
        return browser.execute_script(
            "return [...document.querySelectorAll('.md-search-result__item')]"
            ".map((page) => [...page.querySelectorAll(':scope > a')].pop())"
            ".filter((link) => new URL(link.href).searchParams.get('h') === arguments[0])",
            query.lower())

    return wait_until(results, 2 * LONGEST)


def test_no_program_on_the_front_page_is_cut_off(browser, site):
    browser.get(site)
    assert browser.execute_script("return innerWidth") == 1280
    programs = browser.find_elements("css selector", "article pre > code")
    assert programs and [one.text for one in programs
                         if one.get_property("scrollWidth") > one.get_property("clientWidth")] == []


def test_each_topic_has_its_page_among_the_first_three_hits(browser, site):
    topics = {"leader election": "guide/leaders", "FastAPI": "guide/fastapi",
              "Celery": "guide/django", "Prisma": "guide/nestjs", "ShedLock": "guide/spring",
              "readiness": "guide/leaders", "graceful shutdown": "operations/production"}
    browser.get(site)
    hits = {query: [link.get_attribute("href").partition("?")[0].removeprefix(site)
                    for link in search(browser, site, query)[:3]] for query in topics}
    assert {query: hits[query] for query, page in topics.items()
            if f"docs/{page}.html" not in hits[query]} == {}


@pytest.mark.parametrize("query, expected, among_first", [
    ("ZF005", r"docs/reference/errors\.html.*#ZF005$", 1),
    ("advisory lock", r"docs/guide/transaction-locks\.html", 1),
    ("max_stall", r"docs/guide/stalls\.html", 3),
    ("outbox", r"examples/recipes/.*#.*outbox", 1),
    ("fence_assert", r"docs/reference/\w+\.html.*#fence_assert$", 1)])
def test_a_search_leads_to_the_right_page(browser, site, query, expected, among_first):
    first = search(browser, site, query)[:among_first]
    addresses = [link.get_attribute("href") for link in first]
    right = [link for link, address in zip(first, addresses) if re.search(expected, address)]
    assert right, addresses
    right[0].click()
    wait_until(lambda: re.search(expected, browser.current_url))
    assert query.lower() in browser.find_element("tag name", "article").text.lower()


def test_the_java_reference_leads_to_the_javadoc_of_both_jars(site):
    page = SITE / "docs/reference/java.html"
    index = page.parent / re.search(r'href="([^"]*)">Javadoc<', page.read_text())[1]
    for package in "fencedb", "fencedb/spring":
        assert f'href="{package}/package-summary.html"' in index.read_text()


@pytest.mark.parametrize("client", ["python", "node", "go", "java", "cpp"])
def test_only_the_markdown_of_a_reference_sends_its_reader_to_the_site(site, client):
    assert "`make docs`" in (TOP / f"docs/reference/{client}.md").read_text("utf-8")
    page = (SITE / f"docs/reference/{client}.html").read_text("utf-8")
    assert re.findall(r"make docs|\b[Tt]he site\b|This file", page) == []


def layouts(browser, site, width):
    """The measures of each page."""
    index = json.loads((SITE / "search/search_index.json").read_text())
    pages = {entry["location"].partition("#")[0] for entry in index["docs"]} | {"LICENSE.html"}
    assert len(pages) > 50
    browser.get(site)
    return {page: browser.execute_async_script(LAYOUT, site + page, width) for page in pages}


def faults(pages, kind, is_faulty):
    found = [(page, one) for page in sorted(pages) for one in pages[page][kind]]
    assert found
    return [(page, " ".join(one["text"].split())[:60]) for page, one in found if is_faulty(one)]


def test_no_table_is_cut_off_on_a_desktop(browser, site):
    assert faults(layouts(browser, site, DESKTOP), "tables", lambda one: one["hidden"]) == []


def test_no_page_is_wider_than_a_phone(browser, site):
    assert [page for page, one in layouts(browser, site, 375).items() if one["hidden"]] == []


def test_no_cell_is_a_sliver_or_fills_a_phone(browser, site):
    """A cell that fails has too much text for a table."""
    def is_faulty(cell):
        return cell["height"] > min(1.5 * cell["width"], 250) or cell["width"] > PHONE - 40

    assert faults(layouts(browser, site, PHONE), "cells", is_faulty) == []


@pytest.mark.parametrize("width", [PHONE, DESKTOP])
def test_the_results_on_the_front_page_need_no_scrolling(browser, site, width):
    browser.get(site)
    programs = browser.execute_async_script(LAYOUT, site + "index.html", width)["programs"]
    assert {one["hidden"] for one in programs if "-->" in one["text"]} == {0}


@pytest.mark.parametrize("scheme", ["light", "dark"])
def test_a_shadow_shows_where_a_table_has_more(browser, site, scheme, request):
    def shaded_edges(scrolled):
        browser.execute_script("arguments[0].scrollIntoView({block: 'center'});"
                               "arguments[0].scrollLeft = arguments[1]", table, scrolled)
        return browser.execute_async_script(SHADED_EDGES, table.screenshot_as_base64)

    def resize(width):
        """A width of 0 is that of the window."""
        browser.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", {
            "width": width, "height": 0, "deviceScaleFactor": 1, "mobile": False})

    request.addfinalizer(lambda: resize(0))
    browser.get(site + "docs/reference/clients.html")
    browser.execute_script("document.body.dataset.mdColorScheme = arguments[0]",
                           {"light": "default", "dark": "slate"}[scheme])
    table = browser.find_element("css selector", "article table")
    resize(DESKTOP)
    assert shaded_edges(0) == [False, False]
    resize(PHONE)
    assert [shaded_edges(pixels) for pixels in (0, 100, 9999)] == [
        [False, True], [True, True], [True, False]]
