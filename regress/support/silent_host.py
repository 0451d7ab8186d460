"""A host that can vanish: a TCP port on loopback that forwards to a server until `drop`.

    with SilentHost(server) as first, SilentHost(server) as second:
        url = f"postgresql://postgres@{first.address},{second.address}/fence"
        first.drop()

It forwards to the TCP port of a server that has one, which asks for a password. Otherwise it
forwards to the server's socket, where whoever reaches this port is a superuser.
"""
import contextlib
import ctypes
import socket
import struct
import threading
from typing import Any

from pghost import LOOPBACK
from proxy import in_background

SO_ATTACH_FILTER = 26
KEEP_NOTHING = ctypes.create_string_buffer(struct.pack("HBBI", 6, 0, 0, 0))  # BPF's "return 0"


def drop_packets(end: socket.socket) -> None:
    """The kernel discards what arrives for this socket, before TCP can acknowledge it."""
    end.setsockopt(socket.SOL_SOCKET, SO_ATTACH_FILTER,
                   struct.pack("HP", 1, ctypes.addressof(KEEP_NOTHING)))


class SilentHost:
    """`port` is that of a replica of the server, to forward to that instead."""

    def __init__(self, server: Any, port: str | None = None) -> None:
        self.server, self.target_port = server, port or server.port
        self.listener = socket.create_server((LOOPBACK, 0))
        self.listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.host, self.port = self.listener.getsockname()
        self.address = f"{self.host}:{self.port}"
        self.ends = [self.listener]
        self.silent, self.lock = False, threading.Lock()
        self.acceptor = threading.Thread(target=self.accept, daemon=True)

    def __enter__(self) -> SilentHost:
        self.acceptor.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.listener.shutdown(socket.SHUT_RDWR)
        self.acceptor.join()
        for end in self.ends:
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)
            end.close()

    def drop(self) -> None:
        """From now on no packet is answered, on old connections or new ones. The server's
        sessions stay open, as they do when a network fails."""
        with self.lock:
            self.silent = True
            for end in self.ends:
                drop_packets(end)

    def accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                client = self.listener.accept()[0]
                with self.lock:
                    self.ends.append(client)
                    if self.silent:
                        drop_packets(client)
                    else:
                        self.link(client)

    def link(self, client: socket.socket) -> None:
        tcp = bool(self.server.password)
        backend = socket.socket(socket.AF_INET if tcp else socket.AF_UNIX)
        self.ends.append(backend)
        # If this fails, so does the first read, and that ends the client's connection.
        backend.connect_ex((LOOPBACK, int(self.target_port)) if tcp else
                           f"{self.server.folder}/.s.PGSQL.{self.target_port}")
        in_background(self.forward, client, backend)
        in_background(self.forward, backend, client)

    def forward(self, source: socket.socket, sink: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while (data := source.recv(1 << 16)) and not self.silent:
                sink.sendall(data)
        if not self.silent:
            with contextlib.suppress(OSError):
                sink.shutdown(socket.SHUT_RDWR)
