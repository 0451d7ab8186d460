"""Server instructions per append, counted by callgrind."""
import callgrind
from pgserver import Server
from stage import Stage
from variants import BY_HAND, PAIR, TITLES, batches, changed, in_block
from work import key_of

INHERITED = "gap-"
CASES = {"append": ("autocommit", PAIR),
         "block1": ("one in a block", in_block(1)),
         "block5": ("five in a block", in_block(5)),
         "below_tail": ("into a gap", changed(PAIR, prefix=INHERITED))}
BATCH = {"batch100": ("batch of 100", batches(100))}


def inherit_a_log(stage):
    """An earlier owner has stored an entry above all that will come."""
    keys = [key_of(0, INHERITED)]
    stage.claim(keys, epoch=0)
    stage.fill(range(1), range(10**15, 10**15 + 1), INHERITED, epoch=0)
    stage.claim(keys)


def rows_of(report, stage, cases, others):
    floor, fence = (callgrind.by_driver(stage, {case: works[name] for case, (_, works) in cases.items()}) for name in PAIR)
    for case, (title, _) in cases.items():
        yield (f"Fence, {title}", report.note(f"pg.{case}.instructions", fence[case]),
               report.note(f"pg.{case}.floor_instructions", floor[case]),
               report.note(f"pg.{case}.instructions_ratio", fence[case] / floor[case]))
    for name, counted in (callgrind.by_driver(stage, others) if others else {}).items():
        yield TITLES[name], counted, floor["append"], report.note(f"pg.{name}.instructions_ratio", counted / floor["append"])


def run(_, scale, report):
    header = ("variant", "instructions per entry", "baseline", "ratio")
    cases, others = (CASES | BATCH, BY_HAND) if scale.thorough else (CASES, {})
    with Server(conf=callgrind.SETTINGS) as server, Stage(server, PAIR | others) as stage:
        inherit_a_log(stage)
        server.stop()
        server.start(under=callgrind.command(server))
        report.table("Instructions by a driver: a real backend, extended protocol, binary parameters", header,
                     rows_of(report, stage, cases, others))
