"""Holds every client, the command and the manual's lists to errors.txt."""
import re
import subprocess

import pytest
import variant
from client.command import FENCE
from client.scenes.error_cases import (CASES, WENT_ON, cases_of, fault_of_driver, raising,
                                       server_with_tls)
from client.scenes.scene_stage import minimal, plays, stage_on
from program import LONGEST, wait_until

# What differs is the driver, and not the server. Python has one set of rules for both runtimes.
ON_THE_EDITION = plays("sql", without={"python_async"})
# Their drivers take only one host.
ONE_HOST = {"node", "go_pq"}
KINDS = {"lost": "refused", "contended": "contended"}
STATUSES = {"refused": 3, "contended": 5}
# What is logged of a failure that a wait outlasts.
RETRIES = re.compile('cannot use the database|is waiting for|{"warning"')


@pytest.fixture(name="own")
def own_server_with_tls(engine):
    with server_with_tls() as server:
        yield server


def after_a_dead_host(stage, address):
    address = {**stage.address, **address}
    return {**address, "host": f"{stage.address['host']},{address['host']}",
            "port": f"1,{address['port']}"}


def logins(stage, server):
    """Yields each case of a failed connection, its shape, its address and its repair, if any."""
    port, order = stage.proxy()
    for case, shape in cases_of("login", "joined", "driver"):
        def shaped(address):
            several = shape == "joined" and stage.client not in ONE_HOST
            return after_a_dead_host(stage, address) if several else address

        if case.state:
            order(f"refuse {case.state} {case.message}")
            yield case, shape, shaped({"port": port}), lambda: order("admit")
        else:
            with fault_of_driver(case, server) as (address, repair):
                yield case, shape, shaped(address), repair


def outlasts(program, has_ended, case, repair):
    """Whether it says that it waits. The fault of a transient case then ends."""
    wait_until(lambda: has_ended() or RETRIES.search(program.said()))
    waits = not has_ended() and bool(RETRIES.search(program.said()))
    if waits and case.kind == "transient":
        repair()
        wait_until(has_ended)
    return waits


@pytest.mark.long(but="python")
@ON_THE_EDITION
@minimal
def test_failed_connections(client, own, start):
    wrong, idle = [], {}
    with stage_on(own, client, start) as stage:
        for number, (case, shape, address, repair) in enumerate(logins(stage, own)):
            actor = idle.pop(str(address), None) or stage.actor(shape, late=True, **address)
            order = actor.send("lead k" if case.kind == "final" else f"acquire k{number} 600000")
            waits = outlasts(actor.program, order.reply, case, repair)
            if not (order.reply() == ["ok", "1"] and waits if case.kind == "transient" else
                    not waits and order.reply()[0] == "error"):
                wrong.append(f"{shape}: {case}: {actor.said()}")
            # These are slow to start, and a `lead` that has failed leaves nothing behind.
            if not waits and client in ("python", "node", "java"):
                idle[str(address)] = actor
            else:
                actor.program.kill()
    assert not wrong, "\n".join(wrong)


@plays("sql", without={"python_async"}, also={"java", "go_pq"})
@minimal
def test_a_wrong_password_is_final_although_a_proxy_reports_it_with_the_code_of_an_outage(stage):
    port, order = stage.proxy()
    actor = stage.actor(late=True, port=port)
    for severity in "ERROR", "FATAL":
        order(f"refuse {severity}:XX000 password authentication failed for user 'app'")
        lead = actor.send("lead k")
        assert lead.answer() != "ok" and "authentication failed" in " ".join(lead.reply())


@pytest.mark.long(but="python")
@ON_THE_EDITION
@minimal
def test_errors_of_a_leaders_work(stage, place_server):
    wrong = []
    plan, (port, order) = raising(stage, place_server, "work"), stage.proxy()
    actor = stage.actor(lease=600000, port=port)
    for number, (case, shape) in enumerate(cases_of("statement", "wrapped", "fatal")):
        key = f"{shape}{number}"
        if case.state.startswith("ZF") or case.kind == "unknown":
            continue
        plan(None if shape == "fatal" else case)
        if shape == "fatal":
            order(f"fatal {case.state} {case.message} at INSERT INTO work")
        reply = " ".join(wait_until(actor.send(f"lead {key}").reply))
        assert order("unspent") == 0
        if (WENT_ON if case.kind == "transient" else case.message) not in reply:
            wrong.append(f"{shape}: {case}: {reply}")
    assert not wrong, "\n".join(wrong)


@pytest.mark.long(but="node")
@ON_THE_EDITION
@minimal
def test_the_codes_of_fence_and_an_unknown_outcome(client, stage, place_server):
    wrong = []
    port, order = stage.proxy()
    actor = stage.actor(lease=600000, port=port)
    case, = (case for case in CASES if case.kind == "unknown")
    for key, state in enumerate([case.state, "XX000", "23505", "PANIC:53100"]):
        assert actor.ask(f"acquire k{key} 0") == "1"
        write = actor.send(f"write k{key} note pause").paused()
        order(f"fatal {state} {case.message} at {stage.commit}")
        assert write.go() == "unknown_outcome", state

    plan = raising(stage, place_server, "work")
    for number, (case, shape) in enumerate(cases_of("statement", "wrapped")):
        if not case.state.startswith("ZF"):
            continue
        key = f"{shape}{number}"
        assert actor.ask(f"acquire {key} 0") == "1"
        plan(case)
        kind = actor.ask(f"write {key} note")
        # The C++ actor calls ZF013 a conflict, like the others.
        expected = KINDS.get(case.kind) or client == "cpp" and case.state != "ZF013" and (
            case.kind_in_cpp)
        if not (kind == expected if expected else kind in ("other", "setup", "conflict")):
            wrong.append(f"{shape}: {case}: {kind}")
    assert not wrong, "\n".join(wrong)


@pytest.mark.long
@pytest.mark.parametrize("engine", ["sql"])
def test_the_command(own, start):
    def line(key, **address):
        return FENCE, *f"--json run -d {stage.url(**address)} scene {key} --wait=1h -- true".split()

    wrong = []
    with stage_on(own, "cpp", start) as stage:
        for number, (case, shape, address, repair) in enumerate(logins(stage, own)):
            run = start(*line(f"k{number}", **address))
            waits = outlasts(run, lambda: run.process.poll() is not None, case, repair)
            if (waits, run.process.poll()) != ((True, 0) if case.kind == "transient" else
                                               (False, 4)):
                wrong.append(f"{shape}: {case}: {run.process.poll()} {run.said()}")
            run.kill()

        plan, (port, order) = raising(stage, own, "fence_internal.lease"), stage.proxy()
        for number, (case, shape) in enumerate(cases_of("statement", "fatal")):
            plan(None if shape == "fatal" else case)
            if shape == "fatal":
                order(f"fatal {case.state} {case.message} at fence_campaign")
            status = subprocess.run(line(f"s{number}", port=port), timeout=LONGEST).returncode
            assert order("unspent") == 0
            kind = KINDS.get(case.kind, case.kind_in_cpp)
            # A campaign is safe to repeat after an unknown outcome.
            if status not in ([0] if case.kind in ("transient", "unknown") else
                              [STATUSES[kind]] if kind else [2, 7]):
                wrong.append(f"{shape}: {case}: {status}")
    assert not wrong, "\n".join(wrong)


def states_in(text):
    states = set(re.findall(r"\b(?:ZF|XX|\d[\dA-Z])[\dA-Z]\d\d\b", text))
    for prefix, first, last in re.findall(r"\b(\w{3})(\d\d) to \1(\d\d)\b", text):
        states |= {f"{prefix}{number:02}" for number in range(int(first), int(last) + 1)}
    return states


@pytest.mark.quick
def test_the_lists_of_the_manual():
    page = (variant.TOP / "docs/reference/errors.md").read_text()
    section = page.partition("## Which errors to retry\n")[2].partition("\n### After")[0]
    rows = {kind.split()[0].lower(): states_in(kind.partition("\n- ")[2].partition("\n\n")[0])
            for kind in section.split("\n### ")[1:]}
    states = {case.kind: {one.state for one in CASES if one.kind == case.kind} - {""}
              for case in CASES}

    assert rows.pop("final") <= states.pop("final")  # its last item stands for all others
    assert rows == states
    for kind in "Refused", "Contended":
        assert states_in(re.search(rf"`{kind}` for ([^`.]*)", section)[1]) == {
            case.state for case in CASES if case.kind_in_cpp == kind.lower()}


@pytest.mark.quick
def test_every_code_of_fence_has_a_case():
    reference = (variant.TOP / "docs/reference/errors.md").read_text()
    assert set(re.findall(r"^\| (ZF\d+)", reference, re.M)) | {"ZF099"} == {
        case.state for case in CASES if case.state.startswith("ZF")}
