"""Runs librdkafka's mock cluster behind proxies that add TLS, SASL and faults.

The mock has neither TLS nor SASL. kcat connects through the same proxies, which checks them against librdkafka's client.
"""

import asyncio
import ctypes
import ctypes.util
import hashlib
import hmac
import secrets
import ssl
import subprocess
import sys
from base64 import b64encode
from contextlib import ExitStack, closing, suppress
from functools import partial
from struct import pack, unpack_from

PORT, CONTROL_PORT, TOPIC, MECHANISM, USER, PASSWORD = (argument.encode() for argument in sys.argv[1:])
HOST = "127.0.0.1"
PRODUCE, METADATA, SASL_HANDSHAKE, API_VERSIONS, SASL_AUTHENTICATE = 0, 3, 17, 18, 36
MESSAGE_TOO_LARGE, UNSUPPORTED_MECHANISM, AUTHENTICATION_FAILED = 10, 33, 58

library = ctypes.CDLL(ctypes.util.find_library("rdkafka"))
library.rd_kafka_new.restype = library.rd_kafka_mock_cluster_new.restype = ctypes.c_void_p
library.rd_kafka_mock_cluster_bootstraps.restype = ctypes.c_char_p


def string(value):
    return pack(">h", len(value)) + value


def frame(value):
    return pack(">i", len(value)) + value


async def read_frame(reader):
    return await reader.readexactly(int.from_bytes(await reader.readexactly(4), "big"))


class Session:
    """The server's side of SASL on one connection."""

    def __init__(self):
        self.is_authenticated = not MECHANISM
        self.salt = secrets.token_bytes(16)
        self.nonce = self.transcript = b""

    def step(self, message):
        """Returns the reply, or None if authentication fails."""
        if MECHANISM == b"PLAIN":
            self.is_authenticated = message.split(b"\0") == [b"", USER, PASSWORD]
            return b"" if self.is_authenticated else None
        if not self.nonce:
            _, _, user, nonce = message.split(b",")
            self.nonce = nonce[2:] + secrets.token_hex().encode()
            challenge = b"r=%s,s=%s,i=4096" % (self.nonce, b64encode(self.salt))
            self.transcript = b",".join([user, nonce, challenge, b""])
            return challenge if user[2:] == USER.replace(b"=", b"=3D").replace(b",", b"=2C") else None
        digest = "sha" + MECHANISM[-3:].decode()
        sign = partial(hmac.digest, digest=digest)
        unproven, proof = message.split(b",p=")
        salted = hashlib.pbkdf2_hmac(digest, PASSWORD, self.salt, 4096)
        key, transcript = sign(salted, b"Client Key"), self.transcript + unproven
        signature = sign(hashlib.new(digest, key).digest(), transcript)
        expected = b64encode(bytes(a ^ b for a, b in zip(key, signature, strict=True)))
        self.is_authenticated = proof == expected and unproven.endswith(self.nonce)
        return b"v=" + b64encode(sign(sign(salted, b"Server Key"), transcript)) if self.is_authenticated else None

    def respond(self, key, body):
        if key == SASL_HANDSHAKE:
            return pack(">hi", 0 if body == string(MECHANISM) else UNSUPPORTED_MECHANISM, 1) + string(MECHANISM)
        reply = self.step(body[4:])
        # The error quotes the client's message, so that a test notices a client that repeats it.
        error = pack(">h", AUTHENTICATION_FAILED) + string(body[4:]) if reply is None else pack(">hh", 0, -1)
        return error + frame(reply or b"") + pack(">q", 0)


class Cluster:
    def __init__(self):
        self.client = ctypes.c_void_p(library.rd_kafka_new(0, None, None, ctypes.c_size_t(0)))
        self.proxy_ports, self.down, self.connections = [], set(), set()
        self.limit, self.throttles, self.holds, self.released = 1 << 20, False, False, asyncio.Event()
        self.create(4)

    def call(self, name, *arguments):
        return getattr(library, f"rd_kafka_mock_{name}")(self.mock, *arguments)

    def create(self, partitions):
        self.mock = ctypes.c_void_p(library.rd_kafka_mock_cluster_new(self.client, 3))
        self.partitions = partitions
        self.call("topic_create", TOPIC, partitions, 3)
        self.ports = [int(address.split(b":")[1]) for address in self.call("cluster_bootstraps").split(b",")]

    def fail_produce(self, *codes):
        self.call("push_request_errors_array", PRODUCE, ctypes.c_size_t(len(codes)), (ctypes.c_int * len(codes))(*codes))

    def disconnect(self):
        while self.connections:
            self.connections.pop().transport.abort()

    async def control(self, reader, writer):
        with closing(writer):
            command, *numbers = (await reader.readline()).decode().split()
            match command, *map(int, numbers):
                case "recreate", partitions:  # The mock cannot add partitions, so this starts an empty cluster.
                    self.create(partitions)
                    self.disconnect()
                case "leader", broker:
                    for partition in range(self.partitions):
                        self.call("partition_set_leader", TOPIC, partition, broker)
                case "down", *brokers:
                    self.down.update(brokers)
                    self.disconnect()
                case "up", *brokers:
                    self.down.difference_update(brokers)
                case "errors", *codes:
                    self.fail_produce(*codes)
                case "topic-error", code:
                    self.call("topic_set_error", TOPIC, code)
                case "limit", size:
                    self.limit = size
                case ["disconnect"]:
                    self.disconnect()
                case ["throttle"]:
                    self.throttles = True
                case ["hold"]:  # Delays only the next Produce request, until `release`.
                    self.holds = True
                case ["release"]:
                    self.released.set()
                case _:
                    raise ValueError(f"unknown command {command}")
            writer.write(b"\n")

    async def before_produce(self, body):
        assert unpack_from(">hh", body) == (-1, -1), "expected no transaction, and acks=all"
        if self.holds:
            self.holds = False
            await self.released.wait()
        if len(body) > self.limit:
            self.fail_produce(MESSAGE_TOO_LARGE)

    def rewrite(self, key, version, response):
        if key == METADATA:
            for port, proxy_port in zip(self.ports, self.proxy_ports, strict=True):
                response = response.replace(HOST.encode() + pack(">i", port), HOST.encode() + pack(">i", proxy_port))
        elif key == API_VERSIONS and version < 3:
            count = unpack_from(">i", response, 6)[0] + 2
            response = response[:6] + pack(">i6h", count, SASL_HANDSHAKE, 0, 1, SASL_AUTHENTICATE, 0, 1) + response[10:]
        elif key == PRODUCE and self.throttles:
            response = response[:-4] + pack(">i", 1)
        return response

    async def proxy(self, broker, reader, writer):
        self.connections.add(writer)
        with closing(writer), suppress(OSError, EOFError), ExitStack() as stack:
            from_mock, to_mock = await asyncio.open_connection(HOST, self.ports[broker - 1])
            stack.callback(to_mock.close)
            session = Session()
            while broker not in self.down:
                request = await read_frame(reader)
                key, version, correlation, name_length = unpack_from(">hh4sh", request)
                body = request[10 + name_length :]
                if key in (SASL_HANDSHAKE, SASL_AUTHENTICATE):
                    writer.write(frame(correlation + session.respond(key, body)))
                    continue
                if key != API_VERSIONS and not session.is_authenticated:
                    return
                if key == PRODUCE:
                    await self.before_produce(body)
                to_mock.write(frame(request))
                writer.write(frame(self.rewrite(key, version, await read_frame(from_mock))))


def tls_context():
    command = (
        "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key.pem -out certificate.pem "
        f"-subj /CN={HOST} -addext subjectAltName=IP:{HOST} -addext basicConstraints=CA:FALSE"
    )
    subprocess.run(command.split(), check=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain("certificate.pem", "key.pem")
    context.load_verify_locations("certificate.pem")
    context.verify_mode = ssl.CERT_REQUIRED
    return context


async def main():
    cluster, tls = Cluster(), tls_context() if MECHANISM else None
    for broker, port in enumerate([int(PORT), 0, 0], start=1):
        server = await asyncio.start_server(partial(cluster.proxy, broker), HOST, port, ssl=tls)
        cluster.proxy_ports.append(server.sockets[0].getsockname()[1])
    control = await asyncio.start_server(cluster.control, HOST, int(CONTROL_PORT))
    print("the cluster is ready", flush=True)
    await control.serve_forever()


asyncio.run(main())
