#!/usr/bin/env python3
"""Prints loopback ports for programs that open them later.

    free_ports.py COUNT

A port that was found by binding port 0 can go to another process as soon as it is closed. These ports are below the
range that the kernel assigns, and all callers take turns through one counter, which `free_port` in
tests/backends/src/process.rs uses too. So a port is handed out again only after all the others.
"""

import fcntl
import os
import socket
import sys
from itertools import chain

PORTS = range(10_000, 32_768)


def is_free(port: int) -> bool:
    try:
        socket.create_server(("127.0.0.1", port)).close()
    except OSError:
        return False
    return True


def free_port() -> int:
    # Not in TMPDIR, which can differ between processes that share the machine's ports.
    descriptor = os.open(f"/tmp/hookgate-last-port-{os.geteuid()}", os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW, 0o600)
    with open(descriptor, "r+b", buffering=0) as counter:
        fcntl.flock(counter, fcntl.LOCK_EX)
        last = int.from_bytes(counter.read(2), "big")
        if last not in PORTS:
            last = PORTS.start
        for port in filter(is_free, chain(range(last + 1, PORTS.stop), range(PORTS.start, last))):
            os.pwrite(descriptor, port.to_bytes(2, "big"), 0)
            return port
    raise OSError(f"every port from {PORTS.start} to {PORTS.stop - 1} is in use")


if __name__ == "__main__":
    if len(sys.argv) != 2 or not sys.argv[1].isdecimal():
        sys.exit(__doc__)
    print(*(free_port() for _ in range(int(sys.argv[1]))))
