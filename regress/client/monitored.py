"""A database that Debian's exporter and promtool watch, set up as the runbook says."""
import contextlib
import http.client
import json
import re
import shutil

import pytest
import variant
from client.fleet_keys import FleetKeys
from commands import succeed
from databases import answer, open_database
from log_file import new_writer
from manual import statements
from pghost import LOOPBACK
from program import LONGEST, Program, wait_until
from psycopg.rows import dict_row
from sql_edition import INSTALLER, SqlServer

EXPORTER = "prometheus-postgres-exporter"
FILES = variant.TOP / "packaging/monitoring"
RUNBOOK = variant.TOP / "docs/operations/monitoring.md"
JOBS, TENANTS, HOUR = 1000, 120, 3_600_000
FIRST_STEPS = {alert: sql for alerts, sql in
               re.findall(r"```pgsql\n-- (.*?)\n(.*?)```", RUNBOOK.read_text(), re.S)
               for alert in alerts.split(", ")}


class Site:
    """A healthy database with many job keys, and the keys and fleet that the runbook watches."""

    def __init__(self, server, folder, jobs=JOBS):
        self.server, self.folder = server, folder
        self.is_sql_edition = isinstance(server, SqlServer)
        role, *grants = (sql for _, sql, _ in statements(RUNBOOK, "PostgreSQL")
                         if re.search("prometheus|fence_watched", sql))
        server.sql(role)
        dsn = server.dsn(user=INSTALLER) if self.is_sql_edition else server.dsn()
        self.database = open_database(("postgresql", dsn))
        for sql in grants:
            self.database.rows(sql)
        self.database.rows(f"""DO $$ BEGIN FOR i IN 1..{jobs} LOOP
            PERFORM fence_acquire(CASE WHEN i > {TENANTS} THEN 'jobs' ELSE 'tenant' || i END,
                                  i::text, {HOUR});
            COMMIT; END LOOP; END $$""")
        self.run_job()
        self.fleet = FleetKeys(self.database)
        self.fleet.take("a", "member/4/0", 0, 1, 2, 3)
        server.sql("ANALYZE")

    def run_job(self):
        writer = new_writer()
        job = answer(self.database, "SELECT fence_once('cron', 'report', ?, NULL, 1)", writer)
        self.database.rows("SELECT fence_finish('cron', 'report', ?, ?, ?)", int(job["epoch"]),
                           writer, job["run"])
        self.database.rows("SELECT fence_resign('cron', 'report', ?)", writer)

    @contextlib.contextmanager
    def exporter(self, **more):
        """Gives a function that scrapes, and returns {series: value}."""
        program = Program(
            [EXPORTER, f"--web.listen-address={LOOPBACK}:0",
             f"--extend.query-path={FILES}/queries.yml"], self.folder / "exporter.log",
            {"DATA_SOURCE_NAME": self.server.dsn(user="prometheus", sslmode="disable", **more)})

        def scrape():
            connection = http.client.HTTPConnection(LOOPBACK, int(port), timeout=LONGEST)
            with contextlib.closing(connection):
                connection.request("GET", "/metrics")
                response = connection.getresponse()
                text = response.read().decode()
            assert response.status == 200, text
            return {name: float(value) for name, value in re.findall(
                r"^((?:fence_|pg_exporter_last_scrape_error).*) (\S+)$", text, re.M)}

        try:
            port = wait_until(lambda: re.search(r'Listening on" address=\S+:([1-9]\d*)\n',
                                                program.said()))[1]
            yield scrape
        finally:
            program.end()

    def scrape(self, **more):
        """By a new exporter, which has nothing cached."""
        with self.exporter(**more) as scrape:
            return scrape()

    def first_step(self, alert, *columns, **more):
        """These columns of what the runbook's SQL for the alert shows the exporter's role."""
        with self.server.connect(user="prometheus", **more) as db:
            rows = db.cursor(row_factory=dict_row).execute(FIRST_STEPS[alert])
            return [tuple(row[name] for name in columns) for row in rows]

    def lead(self, lease_ms=HOUR):
        self.database.rows("SELECT fence_depose('cron', 'leader')")
        self.database.rows("SELECT fence_acquire('cron', 'leader', ?)", lease_ms)

    def rows_read(self):
        """A session reports its statistics before it leaves pg_stat_activity."""
        wait_until(lambda: not self.server.sql(
            "SELECT 1 FROM pg_stat_activity WHERE usename = 'prometheus'"))
        self.database.rows("SELECT pg_stat_force_next_flush()")
        return int(self.server.sql(
            "SELECT sum(seq_tup_read + coalesce(idx_tup_fetch, 0)) FROM pg_stat_all_tables"
            " WHERE schemaname = 'fence_internal'"))


@contextlib.contextmanager
def running_site(kind, folder, jobs=JOBS):
    for program in EXPORTER, "promtool":
        if not shutil.which(program):
            pytest.skip(f"{program} is not installed; run `scripts/deps monitoring`")
    with kind(conf={"autovacuum": "off"}) as server:
        site = Site(server, folder, jobs)
        with contextlib.closing(site.database):
            yield site


def labels_of(series):
    return dict(re.findall(r'(\w+)="((?:[^"\\]|\\.)*)"', series))


def values(scraped, metric, **labels):
    return [value for series, value in scraped.items()
            if series.partition("{")[0] == metric and labels.items() <= labels_of(series).items()]


def check_alerts(site, stories):
    """stories: {instance: (a scrape for each minute, the alerts that fire in the end)}. An alert is
    its name and some of its labels. No other may fire. One Prometheus sees all the instances."""
    inputs, checks = [], []
    for instance, (scrapes, alerts) in stories.items():
        for series in sorted(set().union(*scrapes)):
            metric, _, labels = series.partition("{")
            inputs.append({
                "series": f'{metric}{{job="postgres",instance="{instance}",{labels or "}"}',
                "values": " ".join(str(scraped.get(series, "stale")) for scraped in scrapes)})
        for labels, count in [({}, len(alerts)),
                              *(({"alertname": alert, **more}, 1) for alert, more in alerts)]:
            labels = "".join(f',{name}="{value}"' for name, value in labels.items())
            checks.append({
                "expr": f'count(ALERTS{{alertstate="firing",instance=~"{instance}|"{labels}}})'
                        " or vector(0)",
                "eval_time": f"{len(scrapes) - 1}m",
                "exp_samples": [{"labels": "{}", "value": count}]})
    path = site.folder / "stories.json"
    path.write_text(json.dumps({"rule_files": [str(FILES / "alerts.yml")], "tests": [
        {"interval": "1m", "input_series": inputs, "promql_expr_test": checks}]}))
    assert "SUCCESS" in succeed("promtool", "test", "rules", path)
