"""A server that closes its socket on SIGTERM, and then finishes the request that it has sent to itself."""

import signal
import socket
import socketserver
import threading

import job


class Handler(socketserver.BaseRequestHandler):
    def handle(self) -> None:
        job.work()


signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as server:
    threading.Thread(target=server.serve_forever).start()
    with socket.create_connection(server.socket.getsockname()):
        signal.sigwait([signal.SIGTERM])
    server.shutdown()
