import asyncio
import os
from pathlib import Path


async def quote(order_id):
    """Waits for the test's answer."""
    os.mkfifo(pipe := Path(f"quote.{os.getpid()}"))
    return int(await asyncio.to_thread(pipe.read_text))
