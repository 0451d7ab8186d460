"""A claim under policy quorum vs a one-row UPDATE, with a synchronous standby on this machine."""
# The modules of bench/ have no annotations and are not on the path that mypy searches.
# mypy: disable-error-code=import
from pgserver import Server
from report import Report
from rounds import compare
from scale import Scale
from stage import Stage
from synchronous import Pair
from variants import CLAIM
from work import NAMESPACE, Work, key_in_sql

CLIENTS = 1, 8
WORKS = {"update": Work(["UPDATE plain SET epoch = {idx}, writer = {writer}"
                         " WHERE namespace = {namespace} AND key = {key}"]),
         "claim": Work([CLAIM])}


def run(server: Server, scale: Scale, report: Report) -> None:
    rows = []
    with Pair(build=server.build, conf=server.settings) as pair, Stage(pair.primary) as stage:
        stage.sql("CREATE TABLE plain(namespace text, key text, epoch bigint, writer text,"
                  " PRIMARY KEY (namespace, key)) WITH (fillfactor = 70)")
        stage.sql(f"INSERT INTO plain SELECT '{NAMESPACE}', {key_in_sql('n')}"
                  f" FROM generate_series(0, {max(CLIENTS) - 1}) AS n")
        stage.sql("SELECT fence.fence_policy_set('quorum')")
        for clients in CLIENTS:
            loads = stage.loads(WORKS, clients)
            update, claim = compare(stage, loads, scale.split(3), "on").values()
            ratio = report.note(f"pg.quorum.clients{clients}.time_ratio", update.rate / claim.rate)
            rows.append([clients, update.rate.median, claim.rate.median, ratio])
    report.table("Claims under policy quorum: commits per second",
                 ("clients", "UPDATE", "claim", "time of a claim vs UPDATE"), rows,
                 "Each client has its own key. Both wait until the standby has flushed the commit.")
