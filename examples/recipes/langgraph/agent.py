"""agent.py THREAD MESSAGE: adds one turn to a LangGraph conversation, and prints all of it.
agent.py --setup: creates the checkpointer's tables, and protects each row by its thread."""
import os
import sys

import fencedb
import psycopg
from langchain_core.messages import AIMessage, HumanMessage
from langgraph.checkpoint.postgres import PostgresSaver
from langgraph.graph import START, MessagesState, StateGraph
from psycopg.rows import DictRow, dict_row
from psycopg_pool import ConnectionPool

FENCED = os.environ.get("FENCE") != "off"

# The wait for the key can outlast a restart, so the pool checks its connections (psycopg_pool 3.2).
pool: ConnectionPool[psycopg.Connection[DictRow]] = ConnectionPool(
    kwargs={"autocommit": True, "row_factory": dict_row}, open=False,
    check=ConnectionPool.check_connection)
if FENCED:
    fencedb.follow_owner(pool)
checkpointer = PostgresSaver(pool)
session = fencedb.Session[object](psycopg.connect, lease="5s")


def model(state: MessagesState) -> MessagesState:
    """You play the model, and can take as long as you like."""
    return {"messages": [AIMessage(input("Type the answer:\n"))]}


graph = StateGraph(MessagesState).add_node(model).add_edge(START, "model").compile(checkpointer)


def turn(thread: str, message: str) -> str:
    question: MessagesState = {"messages": [HumanMessage(message)]}
    with session.acquire("threads", thread):
        state = graph.invoke(question, {"configurable": {"thread_id": thread}})
    return " | ".join(one.content for one in state["messages"])


def set_up() -> None:
    checkpointer.setup()
    if FENCED:
        with pool.connection() as db:
            for table in "checkpoints", "checkpoint_blobs", "checkpoint_writes":
                db.execute("SELECT fence.fence_protect(%s, 'threads', '[\"thread_id\"]')", [table])


if __name__ == "__main__":
    if len(sys.argv) != 3 and sys.argv[1:] != ["--setup"]:
        sys.exit(__doc__)
    try:
        with session, pool:
            if len(sys.argv) == 3:
                print(turn(*sys.argv[1:]))
            else:
                set_up()
    except fencedb.Refused as refusal:
        sys.exit(f"Refused: {refusal}")
